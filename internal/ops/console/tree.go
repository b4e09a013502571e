package console

import (
	"fmt"
	"hash/fnv"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

const (
	branchRows = 100 // children per page of the branch at the top
	nestedRows = 20  // children of each expanded branch below it

	// The address of the page lists the expanded branches. Beyond these limits, expanding another
	// branch collapses an earlier one.
	maxExpanded      = 16
	maxExpandedBytes = 4096
)

// treePage is the start of Topics: either a part of the topic tree, or the results of a search.
type treePage struct {
	Coverage admin.Coverage
	Nodes    *admin.NodeCoverage
	Search   string
	Branch   string // the prefix at the top of the page
	After    string
	Next     string
	Totals   admin.TopicTotals
	Rows     []treeRow
	Similar  []string
	Busiest  []admin.Loud
	ByBytes  bool

	query    url.Values
	expanded []string // prefixes, least recently expanded first
}

// treeRow is a level of the tree, a search result, or a link to the rest of an expanded branch.
type treeRow struct {
	admin.TopicNode
	Depth    int // how far the row is indented
	ID       string
	Expanded bool
	Toggle   string // the address that expands or collapses the row
	OwnPage  bool   // Toggle leads to another page
	IsRest   bool
}

// topics serves the pages under /topics, which the parameter filter selects.
func (c *Console) topics(r *http.Request) (page, error) {
	q := r.URL.Query()
	switch filter, search := q.Get("filter"), q.Get("search"); {
	case strings.ContainsAny(filter, "+#"):
		return c.watch(r, filter)
	case filter != "":
		return c.topic(r, filter)
	case strings.ContainsAny(search, "+#"): // no topic contains these, so the user means a filter
		return nil, &redirect{address("/topics", "filter", strings.TrimSpace(search))}
	}
	q.Del("note")
	p := &treePage{Search: q.Get("search"), Branch: q.Get("branch"), After: q.Get("after"), ByBytes: q.Get("by") == "bytes", query: q}
	about := p.Branch + "#"
	if p.Search != "" {
		about = "search for " + p.Search
		c.searchTopics(p)
	} else if err := c.browse(p); err != nil {
		return nil, err
	}
	var topics []*admin.TopicInfo
	for i := range p.Rows {
		topics = append(topics, p.Rows[i].Topic)
	}
	api.GuardContent(r.Context(), c.payloadLog, about, api.LastMessages(topics)...)
	p.Coverage, p.Nodes = c.Admin.TopicCoverage(), c.Admin.Cluster().LocalCoverage()
	return p, nil
}

func (c *Console) searchTopics(p *treePage) {
	found := c.Admin.SearchTopics(p.Search, p.After, branchRows)
	p.Totals.Topics, p.Next = found.Total, found.Next
	for _, t := range found.Topics {
		totals := admin.TopicTotals{Topics: 1, Messages: t.Messages, Rate: t.Rate, Last: t.Last.Time}
		p.Rows = append(p.Rows, treeRow{TopicNode: admin.TopicNode{Level: t.Topic, Path: t.Topic, Totals: totals, Topic: t}})
	}
	if found.Total == 0 {
		p.Similar = c.Admin.SimilarTopics(p.Search, fewRows)
	}
}

func (c *Console) browse(p *treePage) error {
	p.expanded = p.query["open"]
	p.expanded = p.expanded[max(0, len(p.expanded)-maxExpanded):]
	queries := []admin.BranchQuery{{Prefix: p.Branch, After: p.After, Limit: branchRows}}
	for _, prefix := range p.expanded {
		queries = append(queries, admin.BranchQuery{Prefix: prefix, Limit: nestedRows})
	}
	branches, err := c.Admin.Branches(queries...)
	if err != nil {
		return err
	}
	p.Totals, p.Next = branches[0].Totals, branches[0].Next
	p.addRows(&branches[0], branches[1:], 0)
	if p.IsStart() {
		p.Busiest = c.Admin.TopTopics(p.ByBytes, fewRows)
	}
	return nil
}

// IsStart reports whether the page shows the beginning of the whole tree.
func (p *treePage) IsStart() bool { return p.Search == "" && p.Branch == "" && p.After == "" }

// addRows adds the children of b, each followed by its own children if it is expanded. nested holds
// the branches for p.expanded.
func (p *treePage) addRows(b *admin.TopicBranch, nested []admin.TopicBranch, depth int) {
	for _, child := range b.Children {
		row := treeRow{TopicNode: child, Depth: depth}
		i := slices.Index(p.expanded, child.Path+"/")
		if child.Below > 0 {
			hash := fnv.New64a()
			_, _ = hash.Write([]byte(child.Path)) // never fails
			row.ID, row.Expanded = fmt.Sprintf("branch-%x", hash.Sum64()), i >= 0
			if depth < maxExpanded {
				row.Toggle = withParameter(p.query, "open", toggle(p.expanded, child.Path+"/")...) + "#" + row.ID
			} else { // too deep for this page, so the branch gets its own
				row.Toggle, row.OwnPage = address("/topics", "branch", child.Path+"/"), true
			}
		}
		p.Rows = append(p.Rows, row)
		if !row.Expanded {
			continue
		}
		p.addRows(&nested[i], nested, depth+1)
		if nested[i].Next != "" {
			p.Rows = append(p.Rows, treeRow{TopicNode: child, Depth: depth + 1, IsRest: true})
		}
	}
}

// toggle returns the expanded branches after a click on the branch with the given prefix.
func toggle(expanded []string, prefix string) []string {
	next := slices.DeleteFunc(slices.Clone(expanded), func(p string) bool { return strings.HasPrefix(p, prefix) })
	if slices.Contains(expanded, prefix) {
		return next
	}
	next = append(next, prefix)
	for len(next) > maxExpanded || len(strings.Join(next, "")) > maxExpandedBytes {
		i := slices.IndexFunc(next, func(p string) bool { return !strings.HasPrefix(prefix, p) })
		if i < 0 { // all are ancestors, which must stay expanded
			break
		}
		next = slices.Delete(next, i, i+1)
	}
	return next
}

// Link returns the address of this page with one parameter changed.
func (p *treePage) Link(name, value string) string { return withParameter(p.query, name, value) }

// withParameter returns the address of /topics with the given query, in which one parameter is
// replaced. An empty value removes the parameter.
func withParameter(query url.Values, name string, values ...string) string {
	changed := url.Values{name: slices.DeleteFunc(values, func(v string) bool { return v == "" })}
	for other, kept := range query {
		if other != name && other != "note" {
			changed[other] = kept
		}
	}
	return "/topics?" + changed.Encode()
}

// ancestor is one level in the path to a topic or a branch.
type ancestor struct{ Level, Prefix string }

// prefixes returns the branches that contain a topic, up to the first wildcard.
func prefixes(name string) (all []ancestor) {
	const maxLevels = 16
	for start := 0; len(all) < maxLevels; {
		level, _, more := strings.Cut(name[start:], "/")
		if !more || strings.ContainsAny(level, "+#") {
			break
		}
		start += len(level) + 1
		all = append(all, ancestor{level, name[:start]})
	}
	return all
}
