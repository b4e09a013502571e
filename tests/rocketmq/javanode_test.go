//go:build long

package rocketmq

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// javaNode simulates a Java proxy. It runs testdata/JavaNode.java, which uses RocketMQ's Java
// client in the same way as the Java proxy does.
type javaNode struct {
	t    *testing.T
	in   io.Writer
	stop func() // kills the process, like kill -9; idempotent

	mu sync.Mutex
	// message bodies in order of arrival, keyed by LMQ or by client and filter
	read      map[string][]string
	output    []string // the last lines of the process's other output
	ready     bool
	done      int // number of completed commands
	requested int
}

// startJava starts a javaNode for the given first-level topics, which must exist.
func startJava(t *testing.T, c *rocketmqtest.Cluster, topics ...string) *javaNode {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cmd, err := rocketmqtest.Program(ctx, rocketmqtest.V514, "testdata/JavaNode.java", t.TempDir(),
		append([]string{c.Namesrv()}, topics...)...)
	testutil.Must(t, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	in, err := cmd.StdinPipe()
	testutil.Must(t, err)
	cmd.Stderr = cmd.Stdout
	testutil.Must(t, cmd.Start())
	j := &javaNode{t: t, in: in, read: map[string][]string{}}
	done := make(chan struct{})
	go func() { defer close(done); j.scan(out) }()
	j.stop = func() { cancel(); <-done; _ = cmd.Wait() }
	t.Cleanup(j.stop)
	testutil.Eventually(t, "the Java client is ready", func() bool { j.mu.Lock(); defer j.mu.Unlock(); return j.ready }, j.state)
	return j
}

func (j *javaNode) scan(out io.Reader) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		j.mu.Lock()
		switch part := strings.Split(lines.Text(), "\t"); {
		case len(part) == 3:
			j.read[part[0]] = append(j.read[part[0]], part[2])
		case len(part) == 4:
			j.read[part[0]+" "+part[1]] = append(j.read[part[0]+" "+part[1]], part[3])
		case part[0] == "ready":
			j.ready = true
		case part[0] == "done":
			j.done++
		case !strings.Contains(part[0], "|-INFO in "): // skip the startup messages of its logger
			j.output = append(j.output[max(len(j.output)-50, 0):], lines.Text())
		}
		j.mu.Unlock()
	}
}

// do runs one command and waits for it to complete.
func (j *javaNode) do(part ...string) {
	j.t.Helper()
	j.doAll([][]string{part})
}

// doAll runs several commands and waits for them to complete.
func (j *javaNode) doAll(commands [][]string) {
	j.t.Helper()
	var lines strings.Builder
	for _, part := range commands {
		lines.WriteString(strings.Join(part, "\t") + "\n")
	}
	_, err := io.WriteString(j.in, lines.String())
	testutil.Must(j.t, err)
	j.requested += len(commands)
	testutil.Eventually(j.t, fmt.Sprintf("%d commands complete, of which the last is %q", len(commands), commands[len(commands)-1]),
		func() bool { j.mu.Lock(); defer j.mu.Unlock(); return j.done == j.requested }, j.state)
}

func (j *javaNode) state() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := strings.Join(j.output, "\n") + "\n"
	for from, read := range j.read {
		s += fmt.Sprintf("%s: %d messages\n", from, len(read))
	}
	return s
}

// received returns the bodies read from an LMQ, or for a client's filter.
func (j *javaNode) received(from string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.read[from])
}

// await waits until exactly the given messages have been read.
func (j *javaNode) await(from string, want []string) {
	j.t.Helper()
	testutil.Eventually(j.t, from+" is read", func() bool { return len(j.received(from)) >= len(want) }, j.state)
	if got := j.received(from); !slices.Equal(got, want) {
		j.t.Errorf("%s has %d messages, %.400q, want %.400q", from, len(got), got, want)
	}
}

// awaitAll waits until an LMQ has all messages of all publishers, and checks the order per
// publisher.
func (j *javaNode) awaitAll(lmq string, publishers, each int) {
	j.t.Helper()
	count := func() int {
		n := 0
		for _, body := range j.received(lmq) {
			if strings.HasPrefix(body, "p") && body != "p2p" {
				n++
			}
		}
		return n
	}
	ctx, cancel := context.WithTimeout(j.t.Context(), testutil.Timeout)
	defer cancel()
	testutil.Poll(ctx, func() bool { return count() >= publishers*each })
	next := make([]int, publishers)
	for _, body := range j.received(lmq) {
		var p, i int
		if _, err := fmt.Sscanf(body, "p%d %d", &p, &i); err != nil {
			continue
		}
		if i != next[p] {
			j.t.Fatalf("%s: received message %d of publisher %d, want %d", lmq, i, p, next[p])
		}
		next[p]++
	}
	for p, n := range next {
		if n != each {
			j.t.Errorf("%s: received %d of %d messages from publisher %d", lmq, n, each, p)
		}
	}
}
