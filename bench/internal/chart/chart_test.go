package chart

import (
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLabel(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 0.25: "0.25", 999: "999", 1234567: "1,234,567", 1234.5: "1,234.5"} {
		if got := label(v); got != want {
			t.Errorf("%v: %q, want %q", v, got, want)
		}
	}
}

// Each chart is well-formed XML and contains every label as text.
func TestChartsContainLabels(t *testing.T) {
	bars := &Bars{
		Chart: Chart{Title: "Throughput <of> all", Value: "deliveries/s"}, Groups: []string{"one to one", "fan-out"},
		Series: []Series{{"rocketmqtt", 0, []float64{2, 3}}, {"mosquitto", 1, []float64{1, 0}}},
	}
	curve := &Curve{
		Chart: Chart{Title: "Memory", Value: "KiB"}, XLabel: "connections",
		Lines: []Line{{"per connection", []Point{{10, 5}, {100, 4}, {1000, 4}}}},
	}
	dir := os.Getenv("CHARTS") // set CHARTS to a directory to save the charts for inspection
	for want, svg := range map[string]func() ([]byte, error){
		"Throughput <of> all; one to one; fan-out; rocketmqtt; mosquitto; deliveries/s": bars.SVG,
		"Memory; connections; KiB; per connection; 10; 1,000":                           curve.SVG,
	} {
		b, err := svg()
		if err != nil {
			t.Fatal(err)
		}
		if dir != "" {
			if err := os.WriteFile(filepath.Join(dir, want[:6]+".svg"), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		text := texts(t, string(b))
		for name := range strings.SplitSeq(want, "; ") {
			if !strings.Contains(text, "\n"+name+"\n") {
				t.Errorf("missing %q in %s", name, text)
			}
		}
	}
}

// texts returns the text nodes of an XML document, one per line.
func texts(t *testing.T, doc string) string {
	t.Helper()
	all := "\n"
	for d := xml.NewDecoder(strings.NewReader(doc)); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		if text, ok := token.(xml.CharData); ok {
			if text := strings.TrimSpace(string(text)); text != "" {
				all += text + "\n"
			}
		}
	}
}
