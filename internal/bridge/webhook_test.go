package bridge_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// receiver is an HTTP server whose every response the test decides.
type receiver struct {
	t        *testing.T
	url      string
	requests chan *hookRequest
}

type hookRequest struct {
	header, response http.Header
	body             []byte
	status           chan int
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{t: t, requests: make(chan *hookRequest, 100)}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		got := &hookRequest{header: req.Header, response: w.Header(), status: make(chan int, 1)}
		got.body, _ = io.ReadAll(req.Body)
		if req.RequestURI != "/in?key=hush" {
			t.Errorf("got a request for %s", req.RequestURI)
		}
		r.requests <- got
		select {
		case status := <-got.status:
			w.WriteHeader(status)
			_, _ = io.WriteString(w, "the reason")
		case <-t.Context().Done():
		}
	}))
	_ = server.Listener.Close()
	server.Listener = memnet.Listen(t, "127.0.0.1:0")
	server.Start()
	t.Cleanup(server.Close)
	r.url = server.URL + "/in?key=hush"
	return r
}

func (r *receiver) settings(more ...string) (all []string) {
	for _, s := range append(more, "url="+r.url, "topics=a/#") {
		all = append(all, "webhook.app."+s)
	}
	return all
}

// expect returns the next request, which must be a batch whose payloads add up to the given text.
func (r *receiver) expect(payloads string) *hookRequest {
	r.t.Helper()
	req, got := testutil.Receive(r.t, r.requests), ""
	var batch []struct{ Payload string }
	testutil.Must(r.t, json.Unmarshal(req.body, &batch))
	for _, m := range batch {
		got += m.Payload
	}
	if got != payloads {
		r.t.Fatalf("got the payloads %q, want %q", got, payloads)
	}
	return req
}

func TestWebhookRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		secrets := []string{"whsec_" + strings.Repeat("A", 32), "whsec_" + strings.Repeat("B", 44)}
		r := newReceiver(t)
		b := newBroker(t).start(r.settings("secret="+strings.Join(secrets, ","), "headers=Authorization: Bearer ${topic}")...)
		const name = `a/","clientid":"x\ ${clientid}`
		b.client(name).PublishPacket(&mqtt.Publish{
			Topic: []byte(name), Payload: []byte("\xFF\r\n"), QoS: 2, PacketID: 1, Retain: true,
			CorrelationData: []byte{0xFF}, User: []mqtt.UserProperty{{Key: []byte("Host"), Value: []byte("v")}},
		})
		req := testutil.Receive(t, r.requests)
		req.status <- http.StatusNoContent
		for _, secret := range secrets {
			verifier, err := standardwebhooks.NewWebhook(secret)
			testutil.Must(t, err)
			testutil.Must(t, verifier.Verify(req.body, req.header))
		}
		var m struct{ ID, ClientID, Topic string }
		testutil.Must(t, json.Unmarshal(req.body, &m))
		if m.ID != req.header.Get("Webhook-Id") || m.ClientID != name || m.Topic != name ||
			req.header.Get("Authorization") != "Bearer ${topic}" || len(req.header) != 7 {
			t.Errorf("got %s with %v", req.body, req.header)
		}
		for _, want := range []string{
			`"qos":2,"flags":{"retain":true},"payload":"/w0K","payload_encoding":"base64"`,
			`"Correlation-Data":"/w==","User-Property":{"Host":"v"}`,
			`"timestamp":946684`, // the fake clock starts in the year 2000
		} {
			if !strings.Contains(string(req.body), want) {
				t.Errorf("%s lacks %s", req.body, want)
			}
		}
		if s := b.awaitState("connected"); s.Name != "webhook/app" || s.Sent != 1 || s.Address+"/in?key=hush" != r.url {
			t.Errorf("got %+v", s)
		}
	})
}

func TestWebhookPostsRawPayload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		c := newBroker(t).start(r.settings("format=raw", "headers=Content-Type: text/plain; charset=utf-8")...).client("device")
		for _, payload := range []string{"\xFF\x00", "", strings.Repeat("<", 900_000)} {
			c.Publish("a/1", payload, 1)
			req := testutil.Receive(t, r.requests)
			req.status <- http.StatusOK
			if h := req.header; string(req.body) != payload || h.Get("Content-Type") != "text/plain; charset=utf-8" ||
				h.Get("Content-Length") == "" {
				t.Errorf("got %.20q with %v", req.body, h)
			}
		}
	})
}

func TestWebhookChecksItsTLSFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, err := node.LoadConfig(config.Options{Set: newReceiver(t).settings("caFile=" + t.TempDir() + "/missing.pem")})
		if err == nil || !strings.Contains(err.Error(), "webhook.app.caFile (--set)") {
			t.Errorf("got %v", err)
		}
	})
}

func TestWebhookRetries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		b := newBroker(t).start(r.settings("batchSize=10")...)
		c := b.client("device")
		c.Publish("a/1", "0", 1)
		first := r.expect("0")
		c.Publish("a/1", "1", 1)
		first.response.Set("Location", "/elsewhere")
		first.response.Set("Retry-After", "1")
		earliest := time.Now().Add(time.Second)
		first.status <- http.StatusTemporaryRedirect
		second := r.expect("0")
		if time.Now().Before(earliest) || second.header.Get("Webhook-Id") != first.header.Get("Webhook-Id") {
			t.Errorf("the retry ignored Retry-After, or has another ID: %v and %v", first.header, second.header)
		}
		second.status <- http.StatusBadRequest
		third := r.expect("0")
		b.await("the failure is reported", func(s *admin.Bridge) bool {
			return s.State == "disconnected" && s.Lag == 2 && s.Response == "the reason" &&
				strings.Contains(s.Error, `400 Bad Request to a message on "a/1"`)
		})
		third.status <- http.StatusOK
		r.expect("1").status <- http.StatusOK
		b.await("the webhook has recovered", func(s *admin.Bridge) bool { return s.State == "connected" && s.Lag == 0 && s.Dropped == 0 })
	})
}

func TestWebhookDropsOnlyTheRejectedMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		b := newBroker(t).start(r.settings("batchSize=10", "dropRejected=true")...)
		c := b.client("device")
		c.Publish("a/1", "0", 1)
		first := r.expect("0")
		for _, payload := range []string{"1", "X", "3"} {
			c.Publish("a/1", payload, 1)
		}
		b.await("the next batch is waiting", func(s *admin.Bridge) bool { return s.Lag == 4 })
		first.status <- http.StatusUnauthorized
		for _, batch := range []string{"0", "1X3", "1", "X3", "X", "3"} {
			req := r.expect(batch)
			if strings.Contains(batch, "X") {
				req.status <- http.StatusUnprocessableEntity
			} else {
				req.status <- http.StatusOK
			}
		}
		b.await("the drop is counted", func(s *admin.Bridge) bool { return s.Sent == 3 && s.Dropped == 1 && s.Lag == 0 })
	})
}

func TestRewindBridge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		remote := newBroker(t).start()
		sink := remote.subscriber("sink", "a/#")
		b := newBroker(t).start(".address="+remote.addr, ".topics=a/# out 2")
		b.client("device").Publish("a/1", "once more", 2)
		sink.ReceiveMessage("a/1", "once more", 2)
		res, err := b.http.Post("http://"+b.console+"/api/v1/rewind", "application/json",
			strings.NewReader(`{"kind":"bridge","name":"up","to":"beginning"}`))
		testutil.Must(t, err)
		testutil.Must(t, res.Body.Close())
		if res.StatusCode != http.StatusOK {
			t.Fatal(res.Status)
		}
		sink.ReceiveMessage("a/1", "once more", 2)
	})
}
