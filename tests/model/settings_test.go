package model

import (
	"slices"
	"strings"
)

// A setting is a value that a key had for some time.
type setting struct {
	span
	step // "broker" or a kind of consumer, followed by one KEY=VALUE
}

// set changes keys of the local broker or of a consumer.
func (w *world) set(s step) {
	b, owner := w.brokers[0], "broker"
	options := &b.settings
	if p := w.plans[s.client()]; p != nil && !p.omitted {
		owner, options = p.kind, &p.options
		defer w.beginReset(p)()
	} else if slices.Contains(kinds, s.client()) {
		w.skip("there is no such consumer")
		return
	}
	var replaced []*setting
	for _, option := range s.options() {
		if key, _, ok := strings.Cut(option, "="); ok {
			*options = append(where(*options, func(old string) bool { return !strings.HasPrefix(old, key+"=") }), option)
			replaced = append(replaced, w.valuesOf(owner, key, at(never))...)
			w.noteSettings(step{owner, option})
		}
	}
	// After a reload, the broker's own keys may keep their values until some later restart.
	b.reconfigure(s)
	if owner != "broker" || s.has("restart") || s.has("crash") {
		for _, old := range replaced {
			old.end(w.now())
		}
	}
}

func (w *world) noteSettings(declaration step) {
	for _, option := range declaration.options() {
		w.values = append(w.values, &setting{since(w.now()), step{declaration.verb(), option}})
	}
}

func (h *history) valuesOf(owner, key string, during span) []*setting {
	return where(h.values, func(s *setting) bool { return s.verb() == owner && s.text(key) != "" && s.overlaps(during) })
}

// queueLimit returns the lowest maxQueuedMessages that may have applied, or 0 if there was none.
func (h *history) queueLimit(owner string, during span) int {
	return h.lowestLimit(owner, "maxQueuedMessages", during)
}

func (h *history) lowestLimit(owner, key string, during span) (limit int) {
	for _, s := range h.valuesOf(owner, key, during) {
		if n := s.number(key); n > 0 && (limit == 0 || n < limit) {
			limit = n
		}
	}
	return limit
}

// reconfigure gives one node after the other the current configuration.
func (b *broker) reconfigure(s step) {
	for _, p := range b.nodes {
		switch {
		case s.has("crash") || p.lostPower():
			p.restart(step{"crash"})
		case s.has("restart"):
			p.restart(step{"restart"})
		default:
			p.reloadConfig()
		}
	}
}

// reloadConfig returns when the node has applied the current configuration.
func (p *process) reloadConfig() {
	isIdle := func() bool { return p.reloading.Load() == 0 || isClosed(p.exited) || p.lostPower() }
	if !isIdle() {
		p.w.await("the previous reload", isIdle)
	}
	p.config = p.loadConfig()
	p.signalReload()
	p.w.await("a reload", isIdle)
	p.runHandler()
}

// signalReload is like SIGHUP.
func (p *process) signalReload() {
	select {
	case p.reload <- p.config:
		p.reloading.Add(1)
	default: // a reload is already pending
	}
}
