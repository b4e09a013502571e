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

// Clients come and go, each with a new client ID, topic and filter, and some with a session. With
// lmqDispatch=never, a broker that has light queues holds no more names afterwards than before.
func TestManyNames(t *testing.T) {
	s := newLMQSite(t, rocketmqtest.V540)
	n := s.node("lmqDispatch=never")
	many := testutil.Scale(t, 500)
	s.pass(n, 0, many/4)
	before := s.names()
	began := time.Now()
	s.pass(n, many/4, many)
	after := s.names()
	t.Logf("%d clients came and went in %v; what the broker has by name before and after: %v, %v", many, time.Since(began), before, after)
	if after != before {
		t.Errorf("the broker has %+v by name, and before the last %d clients it had %+v", after, many-many/4, before)
	}
}

// pass has clients from to below to come and go.
func (s *lmqSite) pass(n *broker.Broker, from, to int) {
	const together = 32
	ids := make(chan int)
	var wg sync.WaitGroup
	for range together {
		wg.Go(func() {
			again := time.NewTicker(100 * time.Millisecond)
			defer again.Stop()
			for i := range ids {
				err := comeAndGo(n.TCP, i)
				for end := time.Now().Add(testutil.Timeout); err != nil && time.Now().Before(end); err = comeAndGo(n.TCP, i) { // a broker that was started again is used after a moment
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

// comeAndGo is one client that sends itself a message.
func comeAndGo(addr string, i int) error {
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

// named counts what a broker has by name.
type named struct {
	queues int // directories of queues, light ones too
	config int // values in its tables: topics, groups, offsets
}

// names counts, in what an orderly stop leaves.
func (s *lmqSite) names() (n named) {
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
		n.config += strings.Count(string(b), ":") // of each key with its value; keys may be numbers, which is no JSON
	}
	return n
}
