package admin

import "fmt"

// checkDrops reports the recent drops for the client and its groups. A drop is the cause only if no
// message has been published since, and no later check finds something that still blocks delivery.
func (e *explainer) checkDrops() bool {
	e.noteDrops("", "later subscribers")
	for _, f := range e.client.Filters {
		if unshared(f.Filter) != f.Filter && f.matches(e.topic, e.id) {
			e.noteDrops(f.Filter, f.Filter)
		}
	}
	e.noteDrops(e.id, "the client")
	return true
}

func (e *explainer) noteDrops(recipient, called string) {
	ledger := &e.a.opts.Sessions.Stats().Dropped
	for _, name := range []string{"", e.topic} {
		why, when, found := ledger.Last(recipient, name)
		if !found || e.now.Sub(when) >= recentWindow {
			continue
		}
		what := "a message was"
		if name == "" {
			what = "messages whose topics are unknown were"
		}
		text := fmt.Sprintf("%s dropped for %s %s: %s", what, called, e.ago(when), why)
		e.step("delivery", "%s", text)
		switch {
		case recipient == "" || (e.last != nil && when.Before(*e.last.Time)):
		case name == "":
			e.unknown("the dropped messages may have included this topic; " + why.Remedy())
		default:
			e.fallback.Cause, e.fallback.Remedy = text, why.Remedy()
		}
	}
}
