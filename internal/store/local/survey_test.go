package local_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The memory of a survey holds all readers, some of them, or a single one.
var surveySizes = []int64{0, 8 << 10, 1}

// countDropped returns the number of messages that were dropped for a cause, and the number of
// recipients that were named.
func (d *device) countDropped(cause string) (messages int64, named int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for key, n := range d.dropped {
		recipient, found := strings.CutSuffix(key, " "+cause)
		if found {
			messages += n
		}
		if found && recipient != "" {
			named++
		}
	}
	return messages, named
}

func TestSmallSurveysCountEveryUnreadMessage(t *testing.T) {
	const readers, limit = 40, 10
	for _, size := range surveySizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			onDevice(t, 16<<20, local.Options{SurveyBytes: size}, func(d *device) {
				var from store.Position
				for i := range readers {
					subscribeOffline(d.T, d.Store, fmt.Sprint("sleeper", i), "news")
					from = subscribeOffline(d.T, d.Store, fmt.Sprint("limited", i), "commands")
				}
				_, err := publish(d.Store, &store.Message{Topic: "news", QoS: 1, Expires: time.Now().UnixMilli() + 1000})
				testutil.Must(d.T, err)
				d.send("commands", limit+3)
				// The last reader of the survey keeps a message that is beyond the limit of others.
				subscribeOffline(d.T, d.Store, "unlimited", "commands")
				d.send("commands", 1)
				d.pass(2 * time.Second)
				d.send("other", 200)
				d.pass(2 * time.Second)

				if got := len(readAll(d.T, d.Store, from, "commands")); got != limit+1 {
					d.Errorf("%d commands are left, want %d", got, limit+1)
				}
				for cause, want := range map[string]int64{"expired": readers, "limit": 3 * readers, "space": 0} {
					if got, _ := d.countDropped(cause); got != want {
						d.Errorf("%s: %d messages were dropped, want %d", cause, got, want)
					}
				}
				if _, named := d.countDropped("expired"); (named == readers) != (size == 0) {
					d.Errorf("%d of %d recipients were named", named, readers)
				}
			})
		})
	}
}

func TestSmallSurveysCountEveryDeletedPendingMessage(t *testing.T) {
	const readers, limit, messages = 40, 10, 15
	for _, size := range surveySizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			onDevice(t, 1<<30, local.Options{RetentionBytes: 4 << 20, SurveyBytes: size}, func(d *device) {
				subscribeOffline(d.T, d.Store, "archive", "other")
				for i := range readers {
					subscribeOffline(d.T, d.Store, fmt.Sprint("limited", i), "commands")
				}
				subscribeOffline(d.T, d.Store, "unlimited", "commands")
				for range messages {
					_, err := publish(d.Store, &store.Message{Topic: "commands", QoS: 1})
					testutil.Must(d.T, err)
				}
				d.send("other", 60)
				d.pass(5 * time.Second)

				// Each message is lost once, and each command also by the limited readers.
				if got, _ := d.countDropped("space"); got != d.Stats().Lost+readers*limit {
					d.Errorf("%d pending messages were dropped, of which %d are distinct", got, d.Stats().Lost)
				}
				if got, _ := d.countDropped("limit"); got != readers*(messages-limit) {
					d.Errorf("%d messages were beyond a limit, want %d", got, readers*(messages-limit))
				}
			})
		})
	}
}

// The many filters that match nothing make the survey summarize the topics before it gets to the
// sessions that have messages.
func TestSummarizedTopicsKeepPendingMessages(t *testing.T) {
	onDevice(t, 1<<30, local.Options{RetentionBytes: 4 << 20, SurveyBytes: 8 << 10}, func(d *device) {
		for i := range 1000 {
			subscribeOffline(d.T, d.Store, fmt.Sprint("a", i), fmt.Sprint("old/", i))
		}
		long := strings.Repeat("x", 300)
		filterOf := map[string]string{"a/b": "a/b", "c": "c/#", "d/e/f": "d/+/f", "/g": "/+", "h/i/j": "+/i/j", long + "/k": long + "/#"}
		var from store.Position
		for name, filter := range filterOf {
			from = subscribeOffline(d.T, d.Store, "sleeper of "+name, filter)
		}
		for name := range filterOf {
			d.send(name, 1)
		}
		d.send("other", 100)
		d.pass(5 * time.Second)

		for name := range filterOf {
			if got := len(readAll(d.T, d.Store, from, name)); got != 1 || d.Stats().Kept != int64(len(filterOf)) {
				d.Errorf("%.20s has %d messages, and %d are kept in all", name, got, d.Stats().Kept)
			}
		}
	})
}
