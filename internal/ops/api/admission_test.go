package api_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Two uploads take the whole budget for bodies. Only the one that stalls loses its share, and only
// when another request needs it.
func TestStalledBodyLosesItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const message, size, first = `{"topic":"t","payload":"x"}`, 4 << 20, 100_000
		s := serve(t, nil)
		upload := func() (*io.PipeWriter, chan int) {
			body, w := io.Pipe()
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/publish", body)
			testutil.Must(t, err)
			r.ContentLength = size
			status := make(chan int, 1)
			go func() {
				defer close(status)
				if resp, err := s.client.Do(r); err == nil {
					status <- resp.StatusCode
					_ = resp.Body.Close()
				}
			}()
			_, _ = io.WriteString(w, message+strings.Repeat(" ", first-len(message)))
			return w, status
		}
		stalled, stalledStatus := upload()
		defer stalled.Close()
		slow, slowStatus := upload()
		go func() {
			defer slow.Close()
			const pieces, piece = 20, 8 << 10
			for range pieces {
				time.Sleep(time.Second)
				_, _ = io.WriteString(slow, strings.Repeat(" ", piece))
			}
			_, _ = io.WriteString(slow, strings.Repeat(" ", size-first-pieces*piece))
		}()

		time.Sleep(10 * time.Second)
		if len(stalledStatus) > 0 {
			t.Error("the stalled upload has ended although nobody waited")
		}
		if status, b := s.request(http.MethodPost, "/publish", "", message+strings.Repeat(" ", first)); status != http.StatusOK {
			t.Errorf("the third request got %d %s", status, b)
		}
		if status := <-slowStatus; status != http.StatusOK {
			t.Errorf("the slow upload got %d", status)
		}
	})
}
