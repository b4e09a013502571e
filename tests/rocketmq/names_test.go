//go:build long

package rocketmq

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Many clients connect and disconnect, each with a new client ID, topic and filter, and some with a
// persistent session. With lmqDispatch=never, this does not increase the number of queues or
// metadata entries on a broker that has LMQs enabled.
func TestManyNames(t *testing.T) {
	s := newLMQSite(t, rocketmqtest.Default)
	n := s.node("lmqDispatch=never")
	many := testutil.Scale(t, 500)
	s.churnClients(n, 0, many/4)
	before := s.countNames()
	began := time.Now()
	s.churnClients(n, many/4, many)
	after := s.countNames()
	t.Logf("%d clients connected and disconnected in %v; the broker's queues and metadata entries before and after: %v, %v",
		many, time.Since(began), before, after)
	if after != before {
		t.Errorf("the broker has %+v queues and metadata entries, but before the last %d clients it had %+v", after, many-many/4, before)
	}
}

// churnClients runs the clients whose numbers are in the range [from, to).
func (s *lmqSite) churnClients(n *broker.Broker, from, to int) {
	const concurrency = 32
	ids := make(chan int)
	var wg sync.WaitGroup
	for range concurrency {
		wg.Go(func() {
			again := time.NewTicker(100 * time.Millisecond)
			defer again.Stop()
			for i := range ids {
				err := runClient(n.TCP, i)
				// Retry, because a node needs a moment to start using a restarted broker.
				for end := time.Now().Add(testutil.Timeout); err != nil && time.Now().Before(end); err = runClient(n.TCP, i) {
					<-again.C
				}
				if err != nil {
					s.t.Error(err)
				}
			}
		})
	}
	for i := from; i < to; i++ {
		ids <- i
	}
	close(ids)
	wg.Wait()
}

// runClient connects one client, which sends itself a message and disconnects.
func runClient(addr string, i int) error {
	var box mqtttest.Inbox
	session := func(c *mqtt.Connect) {
		if i%10 == 0 {
			c.CleanStart, c.SessionExpiry = false, 1
		}
	}
	c, err := mqtttest.OpenAsync(addr, fmt.Sprint("named", i), &box, session)
	if err != nil {
		return err
	}
	defer c.Disconnect()
	topic := fmt.Sprint("never/", i, "/x")
	if err := c.Subscribe(1, fmt.Sprint("never/", i, "/+")); err != nil {
		return err
	}
	if err := c.Publish(topic, topic, 1); err != nil {
		return err
	}
	_, err = box.Await(topic)
	return err
}

// nameCounts is the number of named objects that a broker holds.
type nameCounts struct {
	queues int // queue directories, including LMQs
	config int // entries in its metadata files: topics, groups and offsets
}

// countNames stops the broker gracefully, counts the named objects in its store, and restarts it.
func (s *lmqSite) countNames() (n nameCounts) {
	b := s.c.Broker(0)
	testutil.Must(s.t, b.Stop())
	defer func() { testutil.Must(s.t, b.Start()) }()
	dir := b.StoreDir()
	for _, part := range []string{"consumequeue", "consumequeue_ext"} {
		err := filepath.WalkDir(filepath.Join(dir, part), func(_ string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				n.queues++
			}
			return err
		})
		if err != nil && !os.IsNotExist(err) {
			s.t.Error(err)
		}
	}
	files, err := filepath.Glob(filepath.Join(dir, "config", "*.json"))
	testutil.Must(s.t, err)
	for _, file := range files {
		b, err := os.ReadFile(file)
		testutil.Must(s.t, err)
		// Count one colon per entry, because the files have numeric keys and so are not valid JSON.
		n.config += strings.Count(string(b), ":")
	}
	return n
}
