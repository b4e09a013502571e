package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
)

// Loud is the traffic on one of the busiest topics.
type Loud struct {
	Topic    string  `json:"topic" doc:"The name of the topic."`
	Messages float64 `json:"messages" doc:"Messages per second, averaged over the last 30 to 60 seconds. Every message is counted."`
	Bytes    float64 `json:"bytes" doc:"Payload bytes per second over the same time."`
}

// localTopTopics returns the topics with the most messages or bytes in the last 30 to 60 seconds.
// It covers what the topic tree covers, except for $SYS.
func (a *Admin) localTopTopics(byBytes bool, limit int) []Loud {
	busiest := []Loud{}
	for _, t := range a.opts.Topics.Busiest(byBytes, min(limit, MaxPageSize)) {
		busiest = append(busiest, Loud{Topic: t.Name, Messages: t.Rate, Bytes: t.ByteRate})
	}
	return busiest
}

// TopicInfo is the state of one topic.
type TopicInfo struct {
	Topic    string  `json:"topic" doc:"The name of the topic."`
	Messages int64   `json:"messages" doc:"The number of messages since the node started, or since the topic was last evicted or cleared. 0 if the topic is known only from a stored retained message."`
	Rate     float64 `json:"rate" doc:"Messages per second, averaged over coverage.rateSeconds."`
	ByteRate float64 `json:"byteRate" doc:"Payload bytes per second, averaged over coverage.rateSeconds."`
	Retained bool    `json:"retained" doc:"Whether the topic has a retained message."`
	Last     Seen    `json:"last" doc:"The last message, without properties. Its time may be about 0.1 s early, and only the first 32 to 512 bytes of its payload are kept."`
}

func infoOf(t *topictree.Topic) *TopicInfo {
	if t == nil {
		return nil
	}
	last := Seen{Topic: t.Name, Time: &t.Time, QoS: t.QoS, Retained: t.Retain, Size: t.Size}
	last.setPayload(t.Value, maxShownPayload)
	return &TopicInfo{Topic: t.Name, Messages: t.Messages, Rate: t.Rate, ByteRate: t.ByteRate, Retained: t.Retained, Last: last}
}

// Topic returns the state of a topic, or nil if the topic tree does not have it.
func (a *Admin) Topic(name string) *TopicInfo {
	a.mergeRetained()
	return infoOf(a.opts.Topics.Get(name))
}

// SimilarTopics returns known topics that differ from name in case, spaces or slashes, or by one
// typo. The closest come first.
func (a *Admin) SimilarTopics(name string, limit int) (names []string) {
	a.mergeRetained()
	for _, t := range a.opts.Topics.Similar(name, min(limit, MaxPageSize)) {
		names = append(names, t.Name)
	}
	return names
}

// Coverage says which topics the topic tree can know about.
type Coverage struct {
	Enabled     bool      `json:"enabled" doc:"False if maxTopicTreeBytes is 0, in which case the tree is empty."`
	Clustered   bool      `json:"clustered" doc:"True on RocketMQ, where a node sees what its own clients publish, and other messages only on the first-level topics that it consumes."`
	Since       time.Time `json:"since" doc:"When the node started counting."`
	Topics      int64     `json:"topics" doc:"The number of topics in the tree."`
	Bytes       int64     `json:"bytes" doc:"The memory that the tree uses."`
	MaxBytes    int64     `json:"maxBytes" doc:"The memory limit, which maxTopicTreeBytes sets."`
	Evicted     int64     `json:"evicted" doc:"How often a topic was removed to make room. If this is not 0, topics may be missing, and counts and rates are lower bounds."`
	RateSeconds float64   `json:"rateSeconds" doc:"The time over which rates are averaged. It is 30 to 60 seconds, or less just after startup."`
	Notes       []string  `json:"notes" doc:"Reasons why the tree is currently incomplete, as sentences for people."`
}

// TopicCoverage returns the size and the limitations of the topic tree.
func (a *Admin) TopicCoverage() Coverage {
	s := a.opts.Topics.Stats()
	c := Coverage{
		Enabled: s.MaxBytes > 0, Clustered: !a.cluster.IsStandalone(), Since: a.clock().Correct(s.Since),
		Topics: s.Topics, Bytes: s.Bytes,
		MaxBytes: s.MaxBytes, Evicted: s.Evicted, RateSeconds: s.RateSeconds, Notes: []string{},
	}
	note := func(applies bool, format string, args ...any) {
		if applies {
			c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
		}
	}
	loading, err := a.merger.state()
	note(!c.Enabled, "The topic tree is off, because maxTopicTreeBytes is 0.")
	note(s.Evicted > 0, "The tree is full and has evicted quiet topics %s, so topics may be missing and counts may be too low. "+
		"Raise maxTopicTreeBytes to keep more.", plural(s.Evicted, "time"))
	note(s.RetainedOmitted > 0, "The tree has no room for %s. Raise maxTopicTreeBytes to see all.",
		plural(s.RetainedOmitted, "retained message"))
	note(s.TooLong > 0, "The counts omit %s with a topic of more than %d bytes.", plural(s.TooLong, "message"), topictree.MaxName)
	note(loading, "Stored retained messages are still being loaded.")
	note(err != nil, "The retained state may be out of date, because reading the store failed: %v.", err)
	return c
}

// TopicTotals summarize a set of topics.
type TopicTotals struct {
	Topics   int64      `json:"topics" doc:"The number of topics."`
	Retained int64      `json:"retained" doc:"How many of the topics have a retained message."`
	Messages int64      `json:"messages" doc:"The sum of the topics' message counts."`
	Rate     float64    `json:"rate" doc:"Messages per second, averaged over coverage.rateSeconds."`
	ByteRate float64    `json:"byteRate" doc:"Payload bytes per second, averaged over coverage.rateSeconds."`
	Last     *time.Time `json:"last,omitempty" doc:"The time of the newest message. Absent if there are no topics."`
}

func totalsOf(t topictree.Totals) TopicTotals {
	out := TopicTotals{Topics: t.Topics, Retained: t.Retained, Messages: t.Messages, Rate: t.Rate, ByteRate: t.ByteRate}
	if t.Topics > 0 {
		out.Last = &t.Last
	}
	return out
}

// TopicNode is one level of the topic tree.
type TopicNode struct {
	Level  string      `json:"level" doc:"The name of this level, which may be empty."`
	Path   string      `json:"path" doc:"All levels up to and including this one. Append a slash to get the prefix of its children."`
	Below  int64       `json:"below" doc:"The number of topics below this level."`
	Totals TopicTotals `json:"totals" doc:"The totals of the topic at this level and of all topics below it."`
	Topic  *TopicInfo  `json:"topic,omitempty" doc:"The topic whose name is path. Absent if there is none."`
}

// TopicBranch is one page of the children of a branch.
type TopicBranch struct {
	Totals   TopicTotals `json:"totals" doc:"The totals of all topics in the branch, including those on other pages."`
	Children []TopicNode `json:"children" doc:"The next level, sorted by name with numbers in numeric order."`
	Next     string      `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
}

// BranchQuery selects a page of a branch. Prefix is "" for the first level, and otherwise ends with
// a slash. After is the Next of the previous page, which is the first level of this page.
type BranchQuery struct {
	Prefix, After string
	Limit         int
}

// Branches returns pages of the topic tree. Several pages cost little more than one.
func (a *Admin) Branches(queries ...BranchQuery) ([]TopicBranch, error) {
	pages := make([]topictree.Page, len(queries))
	for i, q := range queries {
		if (q.Prefix != "" && !strings.HasSuffix(q.Prefix, "/")) || strings.ContainsAny(q.Prefix, "+#") {
			return nil, &Error{
				Kind: Invalid, Title: "not a branch of the topic tree", Detail: fmt.Sprintf("%.100q", q.Prefix),
				Hint: "a prefix ends with a slash and has no wildcards, as in fleet/7/",
			}
		}
		pages[i] = topictree.Page{Prefix: q.Prefix, From: q.After, Limit: min(max(q.Limit, 1), MaxPageSize)}
	}
	a.mergeRetained()
	var all []TopicBranch
	for i, b := range a.opts.Topics.Browse(pages...) {
		out := TopicBranch{Totals: totalsOf(b.Totals), Children: []TopicNode{}, Next: b.Next}
		for _, c := range b.Children {
			node := TopicNode{
				Level: c.Level, Path: pages[i].Prefix + c.Level, Below: c.Topics, Totals: totalsOf(c.Totals), Topic: infoOf(c.Topic),
			}
			if c.Topic != nil {
				node.Below--
			}
			out.Children = append(out.Children, node)
		}
		all = append(all, out)
	}
	return all, nil
}

// TopicMatches is one page of the results of a search for topics.
type TopicMatches struct {
	Topics []*TopicInfo `json:"topics" doc:"The matching topics, sorted by name."`
	Total  int64        `json:"total" doc:"The number of matching topics on all pages."`
	Next   string       `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
}

// SearchTopics finds the topics whose names contain every word of text, ignoring case.
func (a *Admin) SearchTopics(text, after string, limit int) TopicMatches {
	a.mergeRetained()
	page, more, total := a.opts.Topics.Search(text, after, min(max(limit, 1), MaxPageSize))
	out := TopicMatches{Topics: []*TopicInfo{}, Total: total}
	for _, t := range page {
		out.Topics = append(out.Topics, infoOf(t))
	}
	if more {
		out.Next = page[len(page)-1].Name
	}
	return out
}
