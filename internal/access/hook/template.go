package hook

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Values maps the names of placeholders to their values. A missing one is empty.
type Values map[string]string

// rawNames are the placeholders whose values are already JSON, so they may appear without quotes.
var rawNames = []string{
	"access", "acc", "qos", "retain", "peerport", "sockport", "clean_session", "username_or_null", "password_or_null",
}

// template is text with placeholders.
type template []part

// part is literal text, followed by a placeholder unless name is empty.
type part struct{ text, name string }

// parseTemplate parses s, and rejects placeholders that are not among the given names.
func parseTemplate(s string, names []string) (t template, err error) {
	for s != "" {
		text, rest, found := strings.Cut(s, "${")
		if !found {
			return append(t, part{text: text}), nil
		}
		name, after, closed := strings.Cut(rest, "}")
		if !closed {
			return nil, errors.New("a placeholder is not closed: write ${name}")
		}
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("the placeholder ${%.40s} is not supported here; use one of ${%s}", name, strings.Join(names, "}, ${"))
		}
		t = append(t, part{text, name})
		s = after
	}
	return t, nil
}

// EMQX 4 and NanoMQ write placeholders such as %u. These are only recognized as a whole value, so
// that they cannot be confused with percent-encoding.
var (
	shortPlaceholder = regexp.MustCompile(`[="]%[a-zA-Z]([&"]|$)`)
	shortNames       = map[byte]string{
		'u': "username", 'c': "clientid", 'P': "password", 'a': "peerhost", 'p': "sockport", 'r': "protocol",
		'C': "cert_common_name", 'd': "cert_subject", 'A': "access", 't': "topic", 'm': "mountpoint",
	}
)

// expandShort rewrites placeholders such as %u to the form ${username}.
func expandShort(s string, names []string) string {
	return shortPlaceholder.ReplaceAllStringFunc(s, func(match string) string {
		if name := shortNames[match[2]]; slices.Contains(names, name) {
			return match[:1] + "${" + name + "}" + match[3:]
		}
		return match
	})
}

func (t template) fill(v Values, escape func(string) string) string {
	var b strings.Builder
	for _, p := range t {
		b.WriteString(p.text)
		if p.name != "" {
			b.WriteString(escape(v[p.name]))
		}
	}
	return b.String()
}

// fillJSON is like fill, but escapes values for a JSON body.
func (t template) fillJSON(v Values) string {
	var b strings.Builder
	for _, p := range t {
		b.WriteString(p.text)
		value := v[p.name]
		if p.name != "" && !slices.Contains(rawNames, p.name) {
			quoted := quoteJSON(value)
			value = quoted[1 : len(quoted)-1]
		}
		b.WriteString(value)
	}
	return b.String()
}

// isValidJSON reports whether t yields valid JSON for all values, so that no value can break out of
// its string.
func (t template) isValidJSON() bool {
	sample := Values{}
	for _, name := range rawNames {
		sample[name] = "0"
	}
	sample["username_or_null"], sample["password_or_null"] = `"a"`, `"a"`

	// A letter is valid only inside a string. An empty sample would let [${username}] pass.
	for _, p := range t {
		if p.name != "" && sample[p.name] == "" {
			sample[p.name] = "a"
		}
	}
	return json.Valid([]byte(t.fillJSON(sample)))
}

func quoteJSON(s string) string {
	b, _ := json.Marshal(s) // a string always encodes
	return string(b)
}
