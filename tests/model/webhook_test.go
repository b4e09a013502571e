package model

import (
	"bytes"
	"cmp"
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
	webhookAddress = "127.0.0.1:8001"
	eventPrefix    = "events/"
	// webhookRecovery is the timeout of a request, plus the longest delay before its retry.
	webhookRecovery = time.Minute
)

// A posting is a message that the webhook's server or the handler has received.
type posting struct {
	ID, ClientID, Username, Topic, Payload string

	Encoding string `json:"payload_encoding"`
	Stored   int64  `json:"publish_received_at"`

	at, stored instant
	message    *message
	consumer   string // its kind and name
	rejected   bool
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
	received []*posting
}

// addWebhook applies the options of the declaration "world" for the webhook and the handler.
func (w *world) addWebhook(local *broker) {
	h := &webhook{w: w}
	h.server, w.webhook = &http.Server{Handler: h}, h
	everything := rules{{"#", "out", 1}}
	if w.setup.has(handlerKind) {
		w.addPlan(handlerKind, "all", everything)
	}
	if w.setup.number(webhookKind) == 0 {
		return
	}
	l, _ := w.net.NewHost().Listen(webhookAddress)
	go h.server.Serve(l) //nolint:errcheck // fails only when it is closed
	w.addPlan(webhookKind, "all", everything,
		"batchSize="+w.setup.text(webhookKind), fmt.Sprint("dropRejected=", w.setup.has("dropRejected")))
	if w.setup.has("events") {
		local.settings = append(local.settings, "clientEventTopic="+strings.TrimSuffix(eventPrefix, "/"))
	}
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if !bytes.HasPrefix(body, []byte("[")) {
		body = fmt.Appendf(nil, "[%s]", body)
	}
	var batch []*posting
	if err != nil || json.Unmarshal(body, &batch) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	switch fault := h.receive(webhookKind+" "+r.URL.Path[1:], batch); {
	case fault == nil:
	case fault.has("hang"):
		<-r.Context().Done()
	case fault.has("reject"):
		w.WriteHeader(http.StatusBadRequest)
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// receive accepts messages, or returns the fault that prevents it.
func (h *webhook) receive(consumer string, batch []*posting) (fault step) {
	h.mu.Lock()
	defer h.mu.Unlock()
	mayDrop := len(batch) == 1 && h.w.setup.has("dropRejected") && strings.HasPrefix(consumer, webhookKind)
	fault = h.fault
	if fault != nil && !slices.ContainsFunc(batch, func(p *posting) bool { return matches(cmp.Or(fault.text("topic"), "#"), p.Topic) }) {
		fault = nil
	}
	if fault == nil || (fault.has("reject") && mayDrop) {
		for _, p := range batch {
			p.at, p.consumer, p.rejected, h.received = h.w.now(), consumer, fault != nil, append(h.received, p)
			h.w.tracef("%s receives %s %.*s rejected=%t", consumer, p.Topic, idDigits, p.Payload, p.rejected)
		}
	}
	return fault
}

// setFault begins a fault, or ends it if s is nil.
func (h *webhook) setFault(s step) {
	h.w.webhookFaults.end(h.w.now())
	if s != nil {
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
	for _, p := range h.received {
		payload := []byte(p.Payload)
		p.stored = w.instantOf(time.UnixMilli(p.Stored))
		if p.Encoding == "base64" {
			payload, _ = base64.StdEncoding.DecodeString(p.Payload)
		}
		switch id, err := strconv.Atoi(string(payload[:min(idDigits, len(payload))])); {
		case len(payload) == 0 || p.Topic == bridgeStateTopic || seen[p.ID]:
		case strings.HasPrefix(p.Topic, eventPrefix) && p.consumer != "webhook all":
		case strings.HasPrefix(p.Topic, eventPrefix):
			e := clientEvent{stored: p.stored}
			w.must("decode an event", json.Unmarshal(payload, &e))
			e.connected = w.instantOf(time.UnixMilli(e.ConnectedAt))
			w.events, seen[p.ID] = append(w.events, e), true
		case err != nil || id >= len(w.messages) || w.messages[id].topic != p.Topic || !bytes.Equal(w.messages[id].payload(), payload):
			w.abort("corrupt message", "the webhook received %.20q on %s", payload, p.Topic)
		case p.rejected:
			p.message, w.rejections = w.messages[id], append(w.rejections, p)
		default:
			p.message, w.postings = w.messages[id], append(w.postings, p)
		}
	}
}

// addConsumers weaves the features webhook, events, rewind and handler into a script. They have
// their own random numbers, so the rest of the script is the same with and without them.
func (g *generator) addConsumers(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0x686f6f6b))
	on := g.enabled
	for _, name := range []string{"webhook", "events", "rewind", "handler"} {
		on[name] = (g.chance(10) || slices.Contains(with, name)) && !slices.Contains(without, name)
	}
	// The oracle does not account for events in the drop counters, in queues or on the disk.
	on["events"] = on["events"] && !on["acl"] && !on["limits"] && !on["disk"] && !on["retention"]
	on["webhook"] = on["webhook"] || on["events"]
	steps := g.script
	g.script = nil
	for _, s := range steps {
		if s.verb() == "world" {
			g.add(s.String(), g.with("webhook", 100, "webhook=", 1, 3, 100), g.with("webhook", 25, "dropRejected"),
				g.with("events", 100, "events"), g.with("handler", 100, "handler"))
			continue
		}
		g.script = append(g.script, s)
		if s.declares() {
			continue
		}
		if (on["webhook"] || on["handler"]) && g.chance(4) {
			g.add(g.pick("break-webhook", "break-webhook hang", "break-webhook reject", "repair", "repair"))
		}
		if on["rewind"] && g.chance(6) {
			g.rewind()
		}
	}
}
