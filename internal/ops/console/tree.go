package console

import (
	"fmt"
	"hash/fnv"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

const (
	branchRows = 100 // children per page of the branch at the top
	nestedRows = 20  // children of each expanded branch below it

	// The address of the page lists the expanded branches. Beyond these limits, expanding another
	// branch collapses an earlier one.
	maxExpanded      = 16
	maxExpandedBytes = 4096

	systemBranch = "$SYS/"
)

// tree is the left part of Topics: either a part of the topic tree, or the results of a search.
type tree struct {
	Search   string
	Branch   string // the prefix at the top
	After    string
	Next     string
	Selected string // the topic beside the tree, if any
	Totals   admin.TopicTotals
	Rows     []treeRow
	Similar  []string

	query    url.Values
	expanded []string                      // prefixes, least recently expanded first
	branches map[string]*admin.TopicBranch // by prefix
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

func (c *Console) loadTree(q url.Values) (*tree, error) {
	t := &tree{Search: q.Get("search"), Branch: q.Get("branch"), After: q.Get("after"), Selected: q.Get("filter"), query: q}
	if t.Search == "" {
		return t, c.browse(t)
	}

	found := c.Admin.SearchTopics(t.Search, t.After, branchRows)
	t.Totals.Topics, t.Next = found.Total, found.Next
	for _, one := range found.Topics {
		totals := admin.TopicTotals{Topics: 1, Messages: one.Messages, Rate: one.Rate, Last: one.Last.Time}
		t.Rows = append(t.Rows, treeRow{TopicNode: admin.TopicNode{Level: one.Topic, Path: one.Topic, Totals: totals, Topic: one}})
	}
	if found.Total == 0 && t.Selected == "" {
		t.Similar = c.Admin.SimilarTopics(t.Search, fewRows)
	}
	return t, nil
}

// browse expands the branches in the address. If it has none, it expands those that lead to the
// selected topic, or else to the first values.
func (c *Console) browse(t *tree) error {
	var path []ancestor // of the selected topic, below the top
	for _, a := range prefixes(t.Selected) {
		if len(a.Prefix) > len(t.Branch) && strings.HasPrefix(a.Prefix, t.Branch) {
			path = append(path, a)
		}
	}

	open, isExplicit := t.query["open"]
	t.expanded = slices.DeleteFunc(slices.Clone(open[max(0, len(open)-maxExpanded):]), func(prefix string) bool { return prefix == "" })
	for _, a := range path {
		if !isExplicit {
			t.expanded = append(t.expanded, a.Prefix)
		}
	}
	if err := c.fetchBranches(t, path); err != nil {
		return err
	}
	if !isExplicit && t.Selected == "" {
		if err := c.expandToValues(t); err != nil {
			return err
		}
	}
	t.addRows(t.Branch, 0)
	return nil
}

// fetchBranches reads the top and the expanded branches in one scan of the tree.
func (c *Console) fetchBranches(t *tree, path []ancestor) error {
	queries := []admin.BranchQuery{{Prefix: systemBranch, Limit: 1}, {Prefix: t.Branch, After: t.After, Limit: branchRows}}
	for _, prefix := range t.expanded {
		queries = append(queries, admin.BranchQuery{Prefix: prefix, Limit: nestedRows})
	}
	whole := len(queries)
	// The way to the selected topic is shown even if it lies beyond the first rows of a branch.
	for _, a := range path {
		level, _, _ := strings.Cut(t.Selected[len(a.Prefix):], "/")
		queries = append(queries, admin.BranchQuery{Prefix: a.Prefix, After: level, Limit: 1})
	}
	found, err := c.Admin.Branches(queries...)
	if err != nil {
		return err
	}

	t.branches = map[string]*admin.TopicBranch{}
	for i := whole - 1; i > 0; i-- {
		t.branches[queries[i].Prefix] = &found[i]
	}
	for i := whole; i < len(queries); i++ {
		b, wanted := t.branches[queries[i].Prefix], found[i].Children
		isWanted := func(n admin.TopicNode) bool { return n.Level == queries[i].After }
		if b != nil && slices.ContainsFunc(wanted, isWanted) && !slices.ContainsFunc(b.Children, isWanted) {
			b.Children = append(b.Children, wanted[0])
		}
	}

	top := &found[1]
	t.Totals, t.Next = top.Totals, top.Next
	if t.Branch == "" { // the broker's own topics come last, and are not counted
		system := &found[0].Totals
		t.Totals.Topics, t.Totals.Rate = t.Totals.Topics-system.Topics, max(t.Totals.Rate-system.Rate, 0)
		slices.SortStableFunc(top.Children,
			func(a, b admin.TopicNode) int { return either(isSystem(&a), 1, 0) - either(isSystem(&b), 1, 0) })
	}
	return nil
}

func isSystem(n *admin.TopicNode) bool { return n.Path+"/" == systemBranch }

// expandToValues expands the small branches, and the first child of each large one, so that values
// are visible without a click. Each level takes a scan of the tree.
func (c *Console) expandToValues(t *tree) error {
	const maxLevels, maxRows = 5, 60
	parents, rows := []string{t.Branch}, 0
	for level := 0; level < maxLevels && len(parents) > 0; level++ {
		var queries []admin.BranchQuery
		for _, prefix := range parents {
			b := t.branches[prefix]
			rows += len(b.Children)
			isSmall := b.Totals.Topics <= nestedRows || (level == 0 && len(b.Children) <= fewRows)
			for _, child := range b.Children {
				isFirst := len(queries) == 0
				if child.Below == 0 || isSystem(&child) || len(t.expanded) == maxExpanded || (rows > maxRows && !isFirst) {
					continue
				}
				t.expanded = append(t.expanded, child.Path+"/")
				queries = append(queries, admin.BranchQuery{Prefix: child.Path + "/", Limit: nestedRows})
				if !isSmall {
					break
				}
			}
		}
		if len(queries) == 0 {
			break
		}

		found, err := c.Admin.Branches(queries...)
		if err != nil {
			return err
		}
		parents = nil
		for i, q := range queries {
			t.branches[q.Prefix], parents = &found[i], append(parents, q.Prefix)
		}
	}
	return nil
}

// addRows adds the children of a branch, each followed by its own children if it is expanded.
func (t *tree) addRows(prefix string, depth int) {
	for _, child := range t.branches[prefix].Children {
		row, below := treeRow{TopicNode: child, Depth: depth}, child.Path+"/"
		if child.Below > 0 {
			hash := fnv.New64a()
			_, _ = hash.Write([]byte(child.Path)) // never fails
			row.ID, row.Expanded = fmt.Sprintf("branch-%x", hash.Sum64()), slices.Contains(t.expanded, below)
			if depth < maxExpanded {
				row.Toggle = withExpanded(t.query, toggle(t.expanded, below)) + "#" + row.ID
			} else { // too deep for this page, so the branch gets its own
				row.Toggle, row.OwnPage = address("/topics", "branch", below), true
			}
		}
		t.Rows = append(t.Rows, row)
		if !row.Expanded {
			continue
		}
		t.addRows(below, depth+1)
		if t.branches[below].Next != "" {
			t.Rows = append(t.Rows, treeRow{TopicNode: child, Depth: depth + 1, IsRest: true})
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
func (t *tree) Link(name, value string) string { return withParameter(t.query, name, value) }

// linkTo returns the address that shows a topic beside the tree as it is now.
func (t *tree) linkTo(topic string) string {
	q := url.Values{"filter": {topic}}
	for _, name := range []string{"search", "branch", "after"} {
		if value := t.query.Get(name); value != "" {
			q.Set(name, value)
		}
	}
	return withExpanded(q, t.expanded)
}

// withExpanded is like withParameter for the expanded branches. An empty parameter says that there
// are none, because the page would otherwise choose some.
func withExpanded(query url.Values, expanded []string) string {
	return withParameter(query, "open", slices.Clone(expanded)...) + either(len(expanded) == 0, "&open=", "")
}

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
