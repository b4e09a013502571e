package conformance

import (
	_ "embed"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

var update = flag.Bool("update", false, "write CONFORMANCE.md")

//go:embed statements.tsv
var table string

const document = "CONFORMANCE.md"

// statement is one line of statements.tsv.
type statement struct {
	version   string // in the format of mqtt.Version.String
	id        string // without the "MQTT-" prefix
	appliesTo string // client, server or both
	text      string
	note      string // "", "none: reason for having no test", or "see: directory TestA, TestB"
}

// statements parses statements.tsv. The IDs come from Appendix B of each specification.
func statements(t *testing.T) []statement {
	t.Helper()
	lines := strings.Split(strings.TrimSuffix(table, "\n"), "\n")
	var out []statement
	for i, line := range lines[1:] {
		f := strings.Split(line, "\t")
		if len(f) < 4 || len(f) > 5 || !slices.Contains([]string{"client", "server", "both"}, f[2]) || f[3] == "" {
			t.Fatalf("statements.tsv:%d: invalid statement: %q", i+2, line)
		}
		s := statement{version: f[0], id: f[1], appliesTo: f[2], text: f[3]}
		if len(f) == 5 {
			s.note = f[4]
		}
		out = append(out, s)
	}
	return out
}

// coverage links a test to one of the statements that it verifies.
type coverage struct {
	id   string
	name string // name of the test function
	file string
	run  func(r *run)

	outcome *outcome
}

// coverageOf returns one entry for each statement of version v that each test lists.
func coverageOf(tests []test, v mqtt.Version) []coverage {
	var out []coverage
	for _, c := range tests {
		ids := c.v311
		if v == mqtt.V5 {
			ids = c.v5
		}
		f := runtime.FuncForPC(reflect.ValueOf(c.run).Pointer())
		file, _ := f.FileLine(f.Entry())
		same := new(outcome)
		for id := range strings.FieldsSeq(ids) {
			out = append(out, coverage{id: id, name: c.name(), file: filepath.Base(file), run: c.run, outcome: same})
		}
	}
	return out
}

// name returns the name of the test's function.
func (c *test) name() string {
	name := runtime.FuncForPC(reflect.ValueOf(c.run).Pointer()).Name()
	return name[strings.LastIndexByte(name, '.')+1:]
}

// The table has every statement of Appendix B: 141 for MQTT 3.1.1 and 251 for MQTT 5.0. Statements
// are numbered from 1 within each section, except that section 2.2.1 of MQTT 5.0 starts at 2.
func TestStatements(t *testing.T) {
	count, last := map[string]int{}, ""
	number := 0
	for _, s := range statements(t) {
		count[s.version]++
		section, n, _ := strings.Cut(s.id, "-")
		if section != last {
			number, last = 0, section
			if s.version == "5.0" && section == "2.2.1" {
				number = 1
			}
		}
		number++
		if n != strconv.Itoa(number) {
			t.Errorf("MQTT %s: found %s, want %s-%d", s.version, s.id, section, number)
		}
	}
	if count["3.1.1"] != 141 || count["5.0"] != 251 || len(count) != 2 {
		t.Errorf("wrong number of statements per version: %v", count)
	}
}

// CONFORMANCE.md matches statements.tsv and the tests. Every statement that applies to a server has
// a test or a reason for having none, and every ID that a test lists exists.
func TestDocument(t *testing.T) {
	root, err := broker.Root()
	if err != nil {
		t.Fatal(err)
	}
	want := render(rowsOf(t, root))
	path := filepath.Join(root, document)
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(have) != want {
		t.Errorf("%s is out of date; run: go test ./tests/conformance -update", document)
	}
}

// row is a statement together with the tests that verify it.
type row struct {
	statement
	tests string // Markdown for the "Tested by" column
	kind  string // "tested", "client" or "none"
}

func rowsOf(t *testing.T, root string) []row {
	t.Helper()
	var rows []row
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		known, tests := map[string]bool{}, byID(coverageOf(catalog(), v))
		for _, s := range statements(t) {
			if s.version != v.String() {
				continue
			}
			known[s.id] = true
			r := row{statement: s}
			r.kind, r.tests = testedBy(t, root, &s, tests[s.id])
			rows = append(rows, r)
		}
		for id, by := range tests {
			if !known[id] {
				t.Errorf("%s lists MQTT-%s, which does not exist in MQTT %s", by[0].name, id, v)
			}
		}
	}
	return rows
}

func byID(list []coverage) map[string][]coverage {
	m := map[string][]coverage{}
	for _, s := range list {
		m[s.id] = append(m[s.id], s)
	}
	return m
}

// testedBy returns the value of row.kind for a statement, along with either links to the
// statement's tests or the reason why it has none.
func testedBy(t *testing.T, root string, s *statement, tests []coverage) (kind, text string) {
	t.Helper()
	var by []string
	for _, c := range tests {
		by = append(by, fmt.Sprintf("[%s](tests/conformance/%s)", c.name, c.file))
	}
	if where, ok := strings.CutPrefix(s.note, "see: "); ok {
		by = append(by, externalTests(t, root, where)...)
	}
	reason, none := strings.CutPrefix(s.note, "none: ")
	switch {
	case none && len(by) > 0:
		t.Errorf("MQTT %s, %s has both a test and a reason for having no test", s.version, s.id)
	case none:
		return "none", "no test: " + reason
	case len(by) > 0:
		return "tested", strings.Join(by, ", ")
	case s.appliesTo == "client":
		return "client", "applies only to clients"
	}
	t.Errorf("MQTT %s, %s applies to the server but has neither a test nor a reason: %s", s.version, s.id, s.text)
	return "none", ""
}

// externalTests checks that the tests in a note of the form "directory TestA, TestB" exist, and
// returns links to their files.
func externalTests(t *testing.T, root, where string) []string {
	t.Helper()
	dir, names, _ := strings.Cut(where, " ")
	files, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for name := range strings.SplitSeq(names, ", ") {
		is := regexp.MustCompile(`(?m)^func ` + regexp.QuoteMeta(name) + `\(t \*testing\.T\)`)
		i := slices.IndexFunc(files, func(file string) bool {
			src, err := os.ReadFile(file)
			return err == nil && is.Match(src)
		})
		if i < 0 {
			t.Errorf("statements.tsv refers to %s in %s, which does not exist", name, dir)
			continue
		}
		out = append(out, fmt.Sprintf("[%s](%s/%s)", name, dir, filepath.Base(files[i])))
	}
	return out
}

const deviationsSection = `
## Deviations

The broker departs from the specifications where a common library would otherwise lose messages or
stay offline:

| Behavior | What the specifications require | Who needs it |
| --- | --- | --- |
| In MQTT 3, an oversized QoS 1 or 2 message is not acknowledged, but later ones are, until the connection ends 5 s later. | MQTT-3.3.4-1, MQTT-4.3.2-2, MQTT-4.3.3-2, MQTT-4.6.0-2 and MQTT-4.6.0-3 of 3.1.1: each PUBLISH is acknowledged, in order. | libmosquitto, mosquitto's bridge, and Paho for Python and Java resend it first after each reconnect, so nothing else would pass. |
| In MQTT 5, an oversized PUBLISH gets 0x97, and the connection stays open. | Exceeding the Maximum Packet Size (MQTT-3.2.2-15) is a Protocol Error, which closes the connection (MQTT-4.13.1-1). | MQTT.js, Node-RED, and Paho for Python and Go would resend it endlessly. |
| A client that exceeds the Receive Maximum is slowed down, unless it does so with unreleased QoS 2 messages. | Such a client (MQTT-3.3.4-7) gets DISCONNECT 0x93. | MQTT.js, Node-RED and MQTTnet ignore that limit. |
| A PUBREL for an unknown packet ID gets success, unless its message was refused on that connection. | No numbered statement, but the reason code for this case is 0x92. | MQTT.js would report a delivered message as failed after a lost PUBCOMP. |
| After a session has changed its user, a PUBLISH without DUP is new even if its packet ID was unreleased. | MQTT-4.3.3-10 of 5.0 and MQTT-4.3.3-2 of 3.1.1: it is a duplicate. | Any library that is restarted with a new login, and so reuses its packet IDs |

The specifications allow [its other choices](docs/reference/libraries.md):

| Behavior | Basis | Who needs it |
| --- | --- | --- |
| A CONNECT that fails for a temporary cause is closed without a CONNACK. | The CONNACK is only recommended (MQTT-3.1.4-2 of 5.0, and section 3.1.4 of 3.1.1). | MQTT.js and libmosquitto |
| A shutdown, a drain or an outage closes the connection without a DISCONNECT. | The server's DISCONNECT is optional (section 3.14 of 5.0). | libmosquitto before 2.0.15 |
| A SUBACK waits for room on a full disk. | MQTT-3.8.4-1 sets no deadline. | All, because none repeats a refused subscription |
| A message is sent once for each subscription identifier. Eclipse Paho's interoperability suite expects one packet, so that test fails, as on mosquitto. | MQTT-3.3.4-2 and MQTT-3.3.4-5 of 5.0 | Node-RED, libmosquitto and rumqttc |
`

func render(rows []row) string {
	var b strings.Builder
	b.WriteString("# Conformance\n\n" +
		"This page paraphrases every normative statement of MQTT 3.1.1 and MQTT 5.0, and lists the tests\n" +
		"that verify it or the reason why there are none. Statements that apply to clients are tested\n" +
		"where the server must detect a violation.\n\nThe tests send raw packets to a broker process. " +
		"To run the tests for one statement:\n\n" +
		"```sh\ngo test ./tests/conformance -run TestMQTT/5.0/MQTT-3.1.0-1\n```\n\n" +
		"TestRocketMQ runs the same tests on RocketMQ " + rocketmqtest.Default + ", except for those listed at the end.\n\n" +
		"This file is generated by `go test ./tests/conformance -update`.\n\n" +
		"| | Statements | Tested | Client only | Not tested, with a reason |\n| --- | --- | --- | --- | --- |\n")
	for _, v := range []string{"3.1.1", "5.0"} {
		n := map[string]int{}
		for _, r := range rows {
			if r.version == v {
				n[""]++
				n[r.kind]++
			}
		}
		fmt.Fprintf(&b, "| MQTT %s | %d | %d | %d | %d |\n", v, n[""], n["tested"], n["client"], n["none"])
	}
	b.WriteString(deviationsSection)
	writeStatements(&b, rows)
	b.WriteString("\n## Not run on RocketMQ\n\n| Test | Reason |\n| --- | --- |\n")
	reasons := skippedOnRocketMQ()
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		fmt.Fprintf(&b, "| %s | %s |\n", name, reasons[name])
	}
	return b.String()
}

// writeStatements writes a table for each version. A statement that has the same summary and tests
// in both versions appears once, in a table of its own.
func writeStatements(b *strings.Builder, rows []row) {
	const both = "Both versions"
	tables, paired := map[string]string{}, map[row]bool{}
	for _, r := range rows {
		if paired[r] {
			continue
		}
		title, ids := "MQTT "+r.version, "MQTT-"+r.id
		i := slices.IndexFunc(rows, func(o row) bool {
			return o.version > r.version && !paired[o] && o.appliesTo == r.appliesTo && o.text == r.text && o.tests == r.tests
		})
		if i >= 0 {
			paired[rows[i]] = true
			title, ids = both, ids+" | MQTT-"+rows[i].id
		}
		tables[title] += fmt.Sprintf("| %s | %s | %s | %s |\n", ids, r.appliesTo, r.text, r.tests)
	}

	const columns = " | Applies to | Summary | Tested by |\n| --- | --- | --- | --- |"
	fmt.Fprintf(b, "\n## %s\n\n| In 3.1.1 | In 5.0%s --- |\n%s", both, columns, tables[both])
	for _, title := range []string{"MQTT 3.1.1", "MQTT 5.0"} {
		fmt.Fprintf(b, "\n## Other statements of %s\n\n| Statement%s\n%s", title, columns, tables[title])
	}
}
