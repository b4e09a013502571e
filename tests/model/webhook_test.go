package model

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	eventPrefix = "events/"
	// webhookRecovery is the timeout of a request, plus the longest delay before its retry.
	webhookRecovery = time.Minute
)

// A posting is a message that the webhook's server has accepted.
type posting struct {
	ID, ClientID, Username, Topic, Payload string

	Encoding string `json:"payload_encoding"`
	Stored   int64  `json:"publish_received_at"`

	at, stored instant
	message    *message
}

// A clientEvent is the payload of a posting under eventPrefix.
type clientEvent struct {
	Event, ClientID string
	ConnectedAt     int64

	connected, stored instant
}

// A webhook is the HTTP server to which the local broker posts all messages.
type webhook struct {
	w      *world
	server *http.Server

	mu       sync.Mutex
	fault    step // nil while the server works
	accepted []*posting
}

// addWebhook applies the options webhook=BATCHSIZE and events of the declaration "world".
func (w *world) addWebhook(local *broker) {
	h := &webhook{w: w}
	h.server, w.webhook = &http.Server{Handler: h}, h
	if !w.hasWebhook() {
		return
	}
	l, _ := w.net.NewHost().Listen("127.0.0.1:8001")
	go h.server.Serve(l) //nolint:errcheck // fails only when it is closed
	local.settings = append(local.settings,
		"webhook.all.url=http://127.0.0.1:8001/", "webhook.all.topics=#", "webhook.all.batchSize="+w.setup.text("webhook"))
	if w.setup.has("events") {
		local.settings = append(local.settings, "clientEventTopic="+strings.TrimSuffix(eventPrefix, "/"))
	}
}

func (h *history) hasWebhook() bool { return h.setup.number("webhook") > 0 }

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if h.w.setup.number("webhook") == 1 {
		body = fmt.Appendf(nil, "[%s]", body)
	}
	h.mu.Lock()
	fault := h.fault
	var batch []*posting
	if err == nil && fault == nil && json.Unmarshal(body, &batch) == nil {
		for _, p := range batch {
			p.at, h.accepted = h.w.now(), append(h.accepted, p)
		}
	}
	h.mu.Unlock()
	switch {
	case batch != nil:
	case fault != nil && fault.has("hang"):
		<-r.Context().Done()
	case fault != nil && fault.has("reject"):
		w.WriteHeader(http.StatusBadRequest)
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// setFault begins a fault, or ends it if s is nil.
func (h *webhook) setFault(s step) {
	if h.w.webhookFaults.end(h.w.now()); s != nil {
		h.w.webhookFaults = append(h.w.webhookFaults, since(h.w.now()))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fault = s
}

// awaitRecovery waits until the broker must have retried its failed requests.
func (h *webhook) awaitRecovery() {
	if faults := h.w.webhookFaults; len(faults) > 0 {
		h.w.sleep(max(faults[len(faults)-1].to+webhookRecovery-h.w.now(), 0))
	}
}

// audit adds what the server has accepted to the history.
func (h *webhook) audit() {
	h.mu.Lock()
	defer h.mu.Unlock()
	w, seen := h.w, map[string]bool{}
	for _, p := range h.accepted {
		payload := []byte(p.Payload)
		if p.stored = time.UnixMilli(p.Stored).Sub(w.began); p.Encoding == "base64" {
			payload, _ = base64.StdEncoding.DecodeString(p.Payload)
		}
		switch id, err := strconv.Atoi(string(payload[:min(idDigits, len(payload))])); {
		case len(payload) == 0 || p.Topic == bridgeStateTopic || seen[p.ID]:
		case strings.HasPrefix(p.Topic, eventPrefix):
			e := clientEvent{stored: p.stored}
			w.must("decode an event", json.Unmarshal(payload, &e))
			e.connected = time.UnixMilli(e.ConnectedAt).Sub(w.began)
			w.events, seen[p.ID] = append(w.events, e), true
		case err != nil || id >= len(w.messages) || w.messages[id].topic != p.Topic || !bytes.Equal(w.messages[id].payload(), payload):
			w.abort("corrupt message", "the webhook received %.20q on %s", payload, p.Topic)
		default:
			p.message, w.postings = w.messages[id], append(w.postings, p)
		}
	}
}

// addConsumers weaves the features webhook, events and rewind into a finished script. They have
// their own random numbers, so the rest of the script is the same with and without them.
func (g *generator) addConsumers(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0x686f6f6b))
	on := g.enabled
	for _, name := range []string{"webhook", "events", "rewind"} {
		on[name] = (g.chance(10) || slices.Contains(with, name)) && !slices.Contains(without, name)
	}
	// The oracle does not account for events in the drop counters, in queues or on the disk.
	on["events"] = on["events"] && !on["acl"] && !on["limits"] && !on["disk"] && !on["retention"]
	on["webhook"] = on["webhook"] || on["events"]
	steps := g.script
	g.script = nil
	for _, s := range steps {
		if s.verb() == "world" && on["webhook"] {
			g.add(s.String(), "webhook="+g.pick(1, 3, 100), g.with("events", 100, "events"))
			continue
		}
		if g.script = append(g.script, s); s.declares() {
			continue
		}
		if on["webhook"] && g.chance(4) {
			g.add(g.pick("break-webhook", "break-webhook hang", "break-webhook reject", "repair", "repair"))
		}
		if on["rewind"] && g.chance(6) {
			g.rewind()
		}
	}
}
