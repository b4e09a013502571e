package ctl

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Topics holds the topics commands.
type Topics struct {
	List topicsList `cmd:"" default:"withargs" aliases:"ls,search" help:"List topics with their rate and last value (the default)."`
	Tree topicsTree `cmd:"" help:"List one level of the topic tree, with the totals of each branch."`
	Show topicsShow `cmd:"" aliases:"get" help:"Show a topic's rate and last message."`
	Top  topicsTop  `cmd:"" help:"List the busiest topics."`
}

type topicsList struct {
	limited
	Words []string `arg:"" optional:"" sep:"none" mayBeEmpty:"" help:"Words that must all occur somewhere in the topic, in any case."`
}

// Execute implements Command.
func (c *topicsList) Execute(ctx context.Context, e *Env) error {
	text := strings.Join(c.Words, " ")
	if strings.ContainsAny(text, "+#") {
		return UsageError(
			"topics are searched by words, not by a filter\nleave out the wildcards, as in: rocketmqtt topics list fleet/ /temp")
	}
	list := pages{path: "/topics/search", query: params("text", text), field: "topics", limit: c.Limit}
	return view[admin.TopicInfo]{"TOPIC MESSAGES MSG/s AGE RETAINED LAST", func(t *admin.TopicInfo) []string {
		return []string{t.Topic, number(t.Messages), perSecond(t.Rate), age(t.Last.Time), yesNo(t.Retained), preview(&t.Last)}
	}, "The node knows no topics" + when(text != "", fmt.Sprintf(" that contain %q", text)) + "."}.printPages(ctx, e, list)
}

type topicsTree struct {
	limited
	Branch string `arg:"" optional:"" mayBeEmpty:"" help:"Branch to list, such as fleet/7. Default: the first level."`
}

// Execute implements Command.
func (c *topicsTree) Execute(ctx context.Context, e *Env) error {
	prefix := when(c.Branch != "", strings.TrimSuffix(c.Branch, "/")+"/")
	if strings.ContainsAny(prefix, "+#") {
		return UsageError("a branch has no wildcards\nname it by its levels, as in: rocketmqtt topics tree fleet/7")
	}
	list := pages{path: "/topics", query: params("prefix", prefix), field: "children", limit: c.Limit}
	return view[admin.TopicNode]{"PATH TOPICS RETAINED MESSAGES MSG/s AGE LAST", func(n *admin.TopicNode) []string {
		last, t := "", &n.Totals
		if n.Topic != nil {
			last = preview(&n.Topic.Last)
		}
		path := n.Path + when(n.Below > 0, "/")
		return []string{path, number(t.Topics), number(t.Retained), number(t.Messages), perSecond(t.Rate), age(t.Last), last}
	}, "The node knows no topics" + when(prefix != "", fmt.Sprintf(" below %q", prefix)) + "."}.printPages(ctx, e, list)
}

type topicsShow struct {
	Topic string `arg:"" help:"Topic, without wildcards."`
}

// Execute implements Command.
func (c *topicsShow) Execute(ctx context.Context, e *Env) error {
	var found object[struct {
		Topic    *admin.TopicInfo
		Similar  []string
		Coverage admin.Coverage
	}]
	if err := e.API.Get(ctx, "/topic", params("name", c.Topic), &found); err != nil {
		return err
	}
	defer e.notes(coverageNotes(&found.value.Coverage))
	t := found.value.Topic
	if t == nil {
		remedy := "rocketmqtt topics list searches for a part of the name"
		if similar := found.value.Similar; len(similar) > 0 {
			remedy = `similar topics: "` + termtext.Escape(strings.Join(similar, `", "`)) + `"`
		}
		return errors.New(fmt.Sprintf("the node does not know the topic %q\n", c.Topic) + remedy)
	}
	var d details
	d.add("Topic", t.Topic)
	d.add("Messages", number(t.Messages))
	d.addf("Rate", "%s messages/s, %s bytes/s over %.0f s", perSecond(t.Rate), perSecond(t.ByteRate), found.value.Coverage.RateSeconds)
	d.add("Retained", yesNo(t.Retained))
	d.addMessage(&t.Last)
	return e.describe(found, d)
}

type topicsTop struct {
	nodeFlag
	Sort  string `enum:"messages,bytes" default:"messages" help:"Sort by messages or bytes."`
	Limit uint   `short:"n" default:"20" help:"Number of topics to show, up to 1,000."`
}

// Execute implements Command.
func (c *topicsTop) Execute(ctx context.Context, e *Env) error {
	if err := checkCount(c.Limit, 1); err != nil {
		return err
	}
	var tree pageInfo // the list of the busiest topics does not say what it covers
	if c.Node == "" && e.API.Get(ctx, "/topics", params("limit", "1"), &tree) == nil {
		e.API.TakeNotes() // unlike the tree, the list is available for the other nodes
		defer e.notes(tree.remarks())
	}
	return view[admin.Loud]{"TOPIC MSG/s BYTES/s", func(t *admin.Loud) []string {
		return []string{t.Topic, perSecond(t.Messages), perSecond(t.Bytes)}
	}, "The topic tree has counted no recent messages."}.printArray(ctx, e,
		"/topics/top", params("by", c.Sort, "limit", fmt.Sprint(c.Limit), "node", c.Node))
}
