package tools

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// These tests pin behavior of the subcommands that scripts for version 04ad1fd rely on.

func TestTopicInURL(t *testing.T) {
	for line, want := range map[string]string{
		"-L mqtt://h:1/a/b?x=1":   `h:1 "a/b" `,
		"-L mqtt://h:1?x=a/b":     `h:1 "" `,
		"-L mqtt://u:p?@h:1/a%3F": `h:1 "a?" `,
		"-L ws://h:1?x=1":         `h:1 "" /?x=1`,
	} {
		o := load(t, pub, line)
		if got := fmt.Sprintf("%s:%d %q %s", o.host, o.port, o.publishTopic(), o.webSocket); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

// After the broker has rejected one of two filters, sub prints the retained message of the other.
// It fails unless that satisfies -C.
func TestOneRejectedFilter(t *testing.T) {
	for flag, want := range map[string]int{"-C1": exitOK, "-C2": exitFailed, "-E": exitFailed, "--retained-only": exitFailed} {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		testutil.Must(t, err)
		var broker sync.WaitGroup
		broker.Go(func() { rejectSecondFilter(t, l) })
		var stdout, stderr bytes.Buffer
		args := []string{"-L", "mqtt://" + l.Addr().String(), "-t", "a", "-t", "b", flag}
		got := Sub(t.Context(), args, Env{Stdout: &stdout, Stderr: &stderr})
		_ = l.Close()
		broker.Wait()
		if got != want || stdout.String() != "retained\n" || !strings.Contains(stderr.String(), `rejected the subscription to "b"`) {
			t.Errorf("%s: exit status %d, want %d; printed %q and %q", flag, got, want, &stdout, &stderr)
		}
	}
}

// rejectSecondFilter answers CONNECT and SUBSCRIBE, and closes the connection after DISCONNECT.
func rejectSecondFilter(t *testing.T, l net.Listener) {
	nc, err := l.Accept()
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(testutil.Timeout))
	suback := mqtt.Suback{Type: mqtt.SUBACK, PacketID: 1, Codes: []mqtt.ReasonCode{mqtt.Success, mqtt.NotAuthorized}}
	retained := mqtt.Publish{Topic: []byte("a"), Payload: []byte("retained"), Retain: true}
	for _, answer := range [][]byte{{0x20, 3, 0, 0, 0}, retained.Append(suback.Append(nil, mqtt.V5), mqtt.V5), nil} {
		if _, err := nc.Read(make([]byte, 1024)); err != nil {
			t.Error(err)
		}
		_, _ = nc.Write(answer) // the client reports a missing answer
	}
}
