package codec

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// putTagAndKeys appends TAGS and KEYS. The broker's own messages, such as client events, already
// have a tag that consumers rely on, so the rules do not apply to them.
func (e *Encoder) putTagAndKeys(m *store.Message) {
	switch rule := e.findRule(m.Topic); {
	case m.Tag != "":
		putChecked(e, propTags, m.Tag)
	case rule != nil:
		e.applyRule(rule, m)
		return
	default:
		e.props = append(e.props, commonProps...)
	}
	if m.Key != "" {
		putChecked(e, propKeys, m.Key)
	}
}

// findRule returns the first rule that matches a topic, or nil.
func (e *Encoder) findRule(name string) *store.TagRule {
	for i := range e.TagRules {
		if topic.Match(e.TagRules[i].Filter, name) {
			return &e.TagRules[i]
		}
	}
	return nil
}

func (e *Encoder) applyRule(rule *store.TagRule, m *store.Message) {
	e.scratch = rule.Tag.Append(e.scratch[:0], m)
	if len(e.scratch) > 0 {
		putChecked(e, propTags, e.scratch)
	} else {
		e.props = append(e.props, commonProps...)
	}
	e.scratch = e.scratch[:0]
	for _, key := range rule.Keys {
		before := len(e.scratch)
		e.scratch = key.Append(e.scratch, m)
		if len(e.scratch) > before {
			e.scratch = append(e.scratch, ' ')
		}
	}
	if n := len(e.scratch); n > 0 {
		putChecked(e, propKeys, e.scratch[:n-1])
	}
}
