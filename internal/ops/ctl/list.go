package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// limited is embedded in the commands that page through a list.
type limited struct {
	Limit uint `short:"n" placeholder:"N" help:"Stop after N entries. Default: list all."`
}

// view defines how entries of type T appear in a table.
type view[T any] struct {
	header string // the column titles, separated by spaces
	row    func(*T) []string
	empty  string // the remark for a list without entries
}

// optionalNode is the title of a first column that is omitted if the first entry has no node.
const optionalNode = "[NODE]"

// withNodes adds a column for the node of each entry. The entries of a standalone broker have no
// node, so its table does not change.
func (v view[T]) withNodes(nodeOf func(*T) string) view[T] {
	row := func(entry *T) []string { return append([]string{nodeOf(entry)}, v.row(entry)...) }
	return view[T]{optionalNode + " " + v.header, row, v.empty}
}

// listing prints a list in parts, either as a table or as one JSON array with an entry per line.
type listing[T any] struct {
	view[T]
	env *Env
	// endless omits the brackets and commas from JSON, so that each line can be parsed on arrival
	endless bool
	table   table
	count   int

	firstColumn int // 1 if the column optionalNode is omitted
}

func (l *listing[T]) print(entries []object[T]) error {
	var b strings.Builder
	for i := range entries {
		l.count++
		if !l.env.JSON {
			l.addRow(&entries[i].value)
			continue
		}
		text, err := encodeJSON(entries[i])
		switch {
		case err != nil:
			return err
		case l.endless:
			b.WriteString(text + "\n")
		case l.count == 1:
			b.WriteString("[\n" + text)
		default:
			b.WriteString(",\n" + text)
		}
	}
	return l.env.write(b.String() + l.table.flush())
}

func (l *listing[T]) addRow(entry *T) {
	row := l.row(entry)
	if l.count == 1 {
		header := strings.Fields(l.header)
		if header[0] == optionalNode {
			header[0] = "NODE"
			if row[0] == "" {
				l.firstColumn = 1
			}
		}
		l.table.add(header[l.firstColumn:]...)
	}
	l.table.add(row[l.firstColumn:]...)
}

// finish ends a complete list. It is not called after an error, so that a program cannot mistake
// partial JSON for the whole list.
func (l *listing[T]) finish() error {
	switch {
	case l.env.JSON && l.count == 0:
		return l.env.write("[]\n")
	case l.env.JSON:
		return l.env.write("\n]\n")
	case l.count == 0:
		l.env.note("%s", l.empty)
	}
	return nil
}

// printAll prints a list that is complete.
func (v view[T]) printAll(e *Env, entries []object[T]) error {
	l := listing[T]{view: v, env: e}
	if err := l.print(entries); err != nil {
		return err
	}
	return l.finish()
}

// printArray prints the response of a route that returns an array.
func (v view[T]) printArray(ctx context.Context, e *Env, path string, query url.Values) error {
	var entries []object[T]
	if err := e.API.Get(ctx, path, query, &entries); err != nil {
		return err
	}
	return v.printAll(e, entries)
}

// printPages prints the entries of all pages.
func (v view[T]) printPages(ctx context.Context, e *Env, p pages) error {
	l := listing[T]{view: v, env: e}
	if err := eachPage(ctx, e, p, l.print); err != nil {
		return err
	}
	return l.finish()
}

// pageSize is the number of entries that are requested at once.
const pageSize = 500

// clusterPageInterval is the pause between two pages of the events of a cluster. A node asks the
// others at most 20 times per second, and one command should leave most of that to other users.
const clusterPageInterval = 200 * time.Millisecond

// pages describes a route that returns a list in pages.
type pages struct {
	path   string
	query  url.Values
	field  string // the field of the response that holds the entries
	cursor string // the parameter that takes the value of next; the default is after
	size   uint   // the route's maximum page size, if it is to replace pageSize
	limit  uint   // the maximum number of entries in total, or 0

	inspect func(*pageInfo) // if not nil, it is called for each page
}

// pageInfo holds the fields that pages have besides their entries.
type pageInfo struct {
	Next       any // a string, or a number for events
	Notes      []string
	Coverage   admin.Coverage
	Incomplete bool

	Older, Newer string // the cursors of the events of a cluster
}

// errEnough is returned by a function that visits pages to skip the remaining ones.
var errEnough = errors.New("no more pages are needed")

// eachPage calls visit for each page, and then prints the node's remarks on the list. A page may be
// empty although more follow, because a node limits the time that it spends on one request.
func eachPage[T any](ctx context.Context, e *Env, p pages, visit func([]object[T]) error) error {
	query, size := url.Values{}, cmp.Or(p.size, pageSize)
	maps.Copy(query, p.query)
	var notes []string
	for seen := uint(0); ; {
		if p.limit > 0 {
			size = min(size, p.limit-seen)
		}
		query.Set("limit", fmt.Sprint(size))
		entries, info, err := getPage[T](ctx, e, p, query)
		if err == nil {
			err = visit(entries)
		}
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
		for _, note := range info.remarks() {
			if !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
		cursor, next := cmp.Or(p.cursor, "after"), info.cursor()
		if info.Older != "" {
			cursor, next = "older", info.Older
		}
		seen += uint(len(entries))
		if err != nil || next == "" || (p.limit > 0 && seen >= p.limit) {
			e.notes(notes)
			return nil
		}
		if next == query.Get(cursor) {
			return errors.New(
				"the list is incomplete, because the node cannot read further\ntry again; rocketmqtt status may show the cause")
		}
		query.Set(cursor, next)
		if info.Older != "" && !syncutil.Sleep(ctx, clusterPageInterval) {
			return ctx.Err()
		}
	}
}

func getPage[T any](ctx context.Context, e *Env, p pages, query url.Values) (entries []object[T], info pageInfo, err error) {
	var page object[map[string]json.RawMessage]
	if err := e.API.Get(ctx, p.path, query, &page); err != nil {
		return nil, info, err
	}
	if err := errors.Join(json.Unmarshal(page.text, &info), json.Unmarshal(page.value[p.field], &entries)); err != nil {
		return nil, info, fmt.Errorf("cannot read the list of %s: %w", p.field, err)
	}
	if p.inspect != nil {
		p.inspect(&info)
	}
	return entries, info, nil
}

func (p *pageInfo) cursor() string {
	if id, ok := p.Next.(float64); ok {
		return strconv.FormatFloat(id, 'f', 0, 64)
	}
	next, _ := p.Next.(string)
	return next
}

func (p *pageInfo) remarks() []string {
	all := slices.Concat(p.Notes, coverageNotes(&p.Coverage))
	if p.Incomplete {
		all = append(all, "Part of the log was slow or unavailable, so messages may be missing or out of order.")
	}
	return all
}

// coverageNotes returns the reasons why the topic tree may lack topics or messages.
func coverageNotes(c *admin.Coverage) []string {
	if !c.Clustered || !c.Enabled {
		return c.Notes
	}
	return append([]string{"This node sees what its own clients publish, and other messages only on the topics that it consumes."},
		c.Notes...)
}

// notes prints the node's remarks on what a result does not cover.
func (e *Env) notes(all []string) {
	for _, note := range all {
		e.note("note: %s", note)
	}
}
