package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// These limits keep a small hostile payload from becoming a huge page. For example, indenting
// 10,000 nested arrays would take 200 MB.
const (
	maxJSONDepth     = 24
	maxFields        = 2000
	maxPathBytes     = 256
	maxPlottedFields = 24
	maxHexDumpBytes  = 4096
)

// field is a value in a JSON document that has no values inside it.
type field struct {
	path  string // such as sensors[0].celsius, or "" for the whole document
	value string // in JSON
}

// flattener lists the fields of a JSON document in their original order.
type flattener struct {
	tokens   *json.Decoder
	fields   []field
	overflow bool // fields is incomplete, because it would exceed the limits
}

// flatten returns nil unless the message is a complete JSON document of reasonable depth.
func flatten(m *admin.Seen) *flattener {
	if m.Truncated || m.Encoding != "text" || !json.Valid([]byte(*m.Payload)) {
		return nil
	}
	f := &flattener{tokens: json.NewDecoder(strings.NewReader(*m.Payload))}
	f.tokens.UseNumber()
	if !f.readValue("", 0) {
		return nil
	}
	return f
}

func (f *flattener) readValue(path string, depth int) (ok bool) {
	if len(path) > maxPathBytes {
		path, f.overflow = "", true
	}
	token, err := f.tokens.Token()
	if err != nil || depth > maxJSONDepth {
		return false
	}
	switch token := token.(type) {
	case json.Delim:
		return f.readMembers(path, token == '{', depth)
	case json.Number:
		f.add(path, string(token))
	case string:
		f.add(path, strconv.Quote(token))
	case bool:
		f.add(path, strconv.FormatBool(token))
	default:
		f.add(path, "null")
	}
	return true
}

// readMembers reads the rest of an object or an array.
func (f *flattener) readMembers(path string, isObject bool, depth int) (ok bool) {
	if !f.tokens.More() {
		f.add(path, map[bool]string{true: "{}", false: "[]"}[isObject])
	}
	for i := 0; f.tokens.More(); i++ {
		member := path + "[" + strconv.Itoa(i) + "]"
		if isObject {
			token, _ := f.tokens.Token() // on error, readValue fails too
			name, _ := token.(string)
			if name == "" || strings.ContainsAny(name, `.["`) {
				name = strconv.Quote(name)
			}
			member = strings.TrimPrefix(path+"."+name, ".")
		}
		if !f.readValue(member, depth+1) {
			return false
		}
	}
	_, err := f.tokens.Token()
	return err == nil
}

func (f *flattener) add(path, value string) {
	f.overflow = f.overflow || len(f.fields) == maxFields
	if !f.overflow {
		f.fields = append(f.fields, field{path, value})
	}
}

// formatPayload indents JSON, and turns the beginning of binary data into a hex dump.
func formatPayload(m *admin.Seen) (text string, isJSON bool) {
	var indented bytes.Buffer
	if flatten(m) != nil && json.Indent(&indented, []byte(*m.Payload), "", "  ") == nil {
		return payload(new(indented.String())), true
	}
	if m.Encoding != "hex" {
		return payload(m.Payload), false
	}
	b, _ := hex.DecodeString(*m.Payload) // package admin has encoded it
	if len(b) > maxHexDumpBytes {
		return hex.Dump(b[:maxHexDumpBytes]) + "… only the first " + count(maxHexDumpBytes) + " bytes are shown", false
	}
	return hex.Dump(b), false
}

// difference describes how a payload differs from the previous one. JSON documents are compared
// field by field, and other payloads as text.
type difference struct {
	Same    bool
	Partial bool // at least one payload is cut, so the rest could not be compared
	Changes []change

	// For text, Removed was replaced by Added. Before and After are the text around it.
	Before, Removed, Added, After string
}

// change is a field whose value differs. Old is empty for a new field, and New for a removed one.
type change struct{ Path, Old, New string }

func compare(previous, current *admin.Seen) *difference {
	d := &difference{Partial: previous.Truncated || current.Truncated}
	if a, b := flatten(previous), flatten(current); a != nil && b != nil && !a.overflow && !b.overflow {
		d.Changes = compareFields(a.fields, b.fields)
		d.Same = len(d.Changes) == 0
		return d
	}
	const contextRunes, changedRunes = 60, 2000
	a, b := []rune(*previous.Payload), []rune(*current.Payload)
	if d.Partial { // do not report the place where a payload was cut as a change
		a, b = a[:min(len(a), len(b))], b[:min(len(a), len(b))]
	}
	start, end := 0, 0
	for start < min(len(a), len(b)) && a[start] == b[start] {
		start++
	}
	for start+end < min(len(a), len(b)) && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	d.Same = start == len(a) && start == len(b) && previous.Encoding == current.Encoding
	d.Removed, d.Added = beginning(a[start:len(a)-end], changedRunes), beginning(b[start:len(b)-end], changedRunes)
	d.Before, d.After = beginning(a[max(0, start-contextRunes):start], contextRunes), beginning(a[len(a)-end:], contextRunes)
	if start > contextRunes {
		d.Before = "…" + d.Before
	}
	return d
}

// beginning prepares up to limit characters for display.
func beginning(text []rune, limit int) string {
	if len(text) > limit {
		return payload(new(string(text[:limit]) + "…"))
	}
	return payload(new(string(text)))
}

func compareFields(previous, current []field) (changes []change) {
	old := make(map[string]string, len(previous))
	for _, f := range previous {
		old[f.path] = f.value
	}
	for _, f := range current {
		if old[f.path] != f.value {
			changes = append(changes, change{f.path, old[f.path], f.value})
		}
		delete(old, f.path)
	}
	for _, f := range previous {
		if _, removed := old[f.path]; removed {
			changes = append(changes, change{Path: f.path, Old: f.value})
		}
	}
	return changes
}

// plotField returns the fields that are numeric in at least two of the messages, and a chart of
// the wanted one or else of the first. A payload that is just a number has the field "value".
func plotField(newestFirst []admin.Seen, wanted string) (names []string, plotted string, c *chart) {
	type point struct{ time, value float64 }
	points := map[string][]point{}
	for i := range newestFirst {
		m := &newestFirst[i]
		document := flatten(m)
		if document == nil || m.Time == nil {
			continue
		}
		for _, f := range document.fields {
			// Many devices send numbers as strings. The limit keeps the range of the axis finite.
			value, err := strconv.ParseFloat(strings.Trim(f.value, `"`), 64)
			name := cmp.Or(f.path, "value")
			if err != nil || math.IsNaN(value) || math.Abs(value) > math.MaxFloat32 || (points[name] == nil && len(points) == maxFields) {
				continue
			}
			points[name] = append(points[name], point{float64(m.Time.UnixMilli()) / 1000, value})
			if len(points[name]) == 2 && (len(names) < maxPlottedFields || name == wanted) {
				names = append(names, name)
			}
		}
	}
	if len(names) == 0 {
		return nil, "", nil
	}
	plotted = names[max(slices.Index(names, wanted), 0)]
	slices.Reverse(points[plotted])
	slices.SortStableFunc(points[plotted], func(a, b point) int { return cmp.Compare(a.time, b.time) })
	c = &chart{ID: "field-chart", Title: "Plot of " + showText(plotted), Series: []chartSeries{{Label: beginning([]rune(plotted), 32)}}}
	for _, p := range points[plotted] {
		c.Times, c.Series[0].Values = append(c.Times, p.time), append(c.Series[0].Values, p.value)
	}
	return names, plotted, c
}
