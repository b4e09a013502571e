package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// object is an object from the API. It keeps its JSON text, so that --json also prints the fields
// that a node of a newer version has added.
type object[T any] struct {
	value T
	text  json.RawMessage
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *object[T]) UnmarshalJSON(text []byte) error {
	o.text = bytes.Clone(text)
	return json.Unmarshal(text, &o.value)
}

// MarshalJSON implements json.Marshaler.
func (o object[T]) MarshalJSON() ([]byte, error) { return o.text, nil }

// encodeJSON returns v as one line. JSON allows C1 controls and bidirectional overrides in strings,
// but terminals act on them, so they are escaped too.
func encodeJSON(v any) (string, error) {
	text, err := json.Marshal(v)
	var b strings.Builder
	for _, r := range string(text) {
		if unicode.IsGraphic(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String(), err
}

// write prints text that is already escaped.
func (e *Env) write(text string) error {
	_, err := io.WriteString(e.Stdout, text)
	return err
}

func (e *Env) printJSON(v any) error {
	text, err := encodeJSON(v)
	if err != nil {
		return err
	}
	return e.write(text + "\n")
}

// note prints a remark on standard error. A write error is ignored, because there is nowhere left
// to report it.
func (e *Env) note(format string, args ...any) {
	_, _ = fmt.Fprintln(e.Stderr, termtext.Escape(fmt.Sprintf(format, args...)))
}

// report prints the outcome of an action: the node's response with --json, and otherwise one line.
func (e *Env) report(response any, format string, args ...any) error {
	if e.JSON {
		return e.printJSON(response)
	}
	return e.write(termtext.Escape(fmt.Sprintf(format, args...)) + "\n")
}

// details is the description of one object, with a label and a value on each line.
type details [][2]string

// add appends a line, unless the value is empty.
func (d *details) add(label, value string) {
	if value != "" {
		*d = append(*d, [2]string{label, value})
	}
}

func (d *details) addf(label, format string, args ...any) { d.add(label, fmt.Sprintf(format, args...)) }

// describe prints the node's response with --json, and otherwise d.
func (e *Env) describe(response any, d details) error {
	if e.JSON {
		return e.printJSON(response)
	}
	width := 0
	for _, line := range d {
		width = max(width, len(line[0]))
	}
	var b strings.Builder
	for _, line := range d {
		fmt.Fprintf(&b, "%-*s  %s\n", width, line[0], visible(line[1]))
	}
	return e.write(b.String())
}

// visible escapes s, and quotes it if it begins or ends with a space, which would go unnoticed.
func visible(s string) string {
	s = termtext.Escape(s)
	if s != strings.TrimSpace(s) {
		return `"` + s + `"`
	}
	return s
}

// maxCellWidth keeps one very long name from pushing the other columns off the screen.
const maxCellWidth = 100

// table aligns rows in columns. It can be printed in parts, so that a list of any length needs
// memory for one page only. A column never gets narrower from one part to the next.
type table struct {
	rows   [][]string
	widths []int
}

func (t *table) add(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = visible(cell)
		if cell == "" {
			row[i] = "-"
		}
		if i < len(cells)-1 {
			row[i] = termtext.Truncate(row[i], maxCellWidth)
		}
		if i == len(t.widths) {
			t.widths = append(t.widths, 0)
		}
		t.widths[i] = max(t.widths[i], termtext.Width(row[i]))
	}
	t.rows = append(t.rows, row)
}

// flush returns the rows that were added since the last call.
func (t *table) flush() string {
	var b strings.Builder
	for _, row := range t.rows {
		last := len(row) - 1
		for i, cell := range row[:last] {
			b.WriteString(cell + strings.Repeat(" ", t.widths[i]-termtext.Width(cell)+2))
		}
		b.WriteString(row[last] + "\n")
	}
	t.rows = t.rows[:0]
	return b.String()
}
