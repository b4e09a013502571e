//go:build long

package bridge_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	webhookSecret = "whsec_dGhlIHNlY3JldCBvZiB0aGUgd2ViaG9vayB0ZXN0"
	// receiverEnv makes the test binary serve as a receiver on the given address.
	receiverEnv = "WEBHOOK_RECEIVER"
)

func init() {
	if addr := os.Getenv(receiverEnv); addr != "" {
		fmt.Println(serveWebhook(addr))
		os.Exit(1)
	}
}

// serveWebhook prints the number and the topic of each message before it responds.
func serveWebhook(addr string) error {
	verifier, err := standardwebhooks.NewWebhook(webhookSecret)
	if err != nil {
		return err
	}
	return http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // the broker was killed
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		var batch []struct{ ClientID, Topic, Payload string }
		err = verifier.Verify(body, r.Header)
		if err == nil {
			err = json.Unmarshal(body, &batch)
		}
		var lines []byte
		for _, m := range batch {
			lines = fmt.Appendln(lines, strings.TrimSpace(m.Payload), m.Topic)
			if m.ClientID != "publisher-"+m.Topic {
				err = fmt.Errorf("the client ID %q on %q", m.ClientID, m.Topic)
			}
		}
		if err != nil {
			lines = fmt.Appendln(nil, err)
		}
		_, _ = os.Stdout.Write(lines) // a failure shows as lost messages
	}))
}

// receiver runs serveWebhook in a process, and checks the order of what it accepts.
type receiver struct {
	t       *testing.T
	addr    string
	cmd     *exec.Cmd
	reading sync.WaitGroup
	next    map[string]int // by topic

	distinct, duplicates atomic.Int64
}

func startReceiver(t *testing.T) *receiver {
	r := &receiver{t: t, addr: porttest.Addr(t), next: map[string]int{}}
	r.Start()
	t.Cleanup(r.Kill)
	return r
}

func (r *receiver) Start() {
	r.cmd = exec.CommandContext(context.Background(), os.Args[0])
	r.cmd.Env, r.cmd.SysProcAttr = append(os.Environ(), receiverEnv+"="+r.addr), broker.DieWithTest()
	out, err := r.cmd.StdoutPipe()
	testutil.Must(r.t, err)
	testutil.Must(r.t, r.cmd.Start())
	r.reading.Go(func() { r.check(bufio.NewReader(out)) })
	testutil.Eventually(r.t, "the receiver listens", func() bool { return canConnect(r.addr) })
}

func (r *receiver) Kill() {
	_ = r.cmd.Process.Kill() // it may have been killed already
	r.reading.Wait()
	_ = r.cmd.Wait()
}

func (r *receiver) check(out *bufio.Reader) {
	for line, err := out.ReadString('\n'); err == nil; line, err = out.ReadString('\n') {
		number, topic, _ := strings.Cut(line, " ")
		switch n, err := strconv.Atoi(number); {
		case err != nil || n > r.next[topic]:
			r.t.Errorf("the receiver got %q, want message %d", line, r.next[topic])
			return
		case n < r.next[topic]:
			r.duplicates.Add(1)
		default:
			r.next[topic]++
			r.distinct.Add(1)
		}
	}
}
