package admin

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

func TestAnnouncedProblemsAreBoundedAndHaveNoSecrets(t *testing.T) {
	down := health.BridgeDown.New(`"https://u:SECRET@host/SECRET?k=SECRET" ` + strings.Repeat("<é", 1000))
	down.Response = "SECRET"
	all := append(slices.Repeat([]Problem{down}, 20),
		health.FileNotReloaded.New("a file failed to reload").WithCause("line 1: SECRET"),
		health.CertificateExpired.New("c.pem has expired"))

	r := (&Cluster{local: &Admin{}}).report(&Overview{Problems: all})
	encoded, _ := json.Marshal(r.Problems)
	text := string(encoded)
	if len(text) > maxProblemBytes || strings.Contains(text, "SECRET") || !strings.Contains(text, "c.pem has expired") ||
		!strings.Contains(text, "https://host") || r.ProblemsOmitted != 19 {
		t.Errorf("%d problems are omitted, and the others have %d bytes: %s", r.ProblemsOmitted, len(text), text)
	}
}

func TestLargeNodeAnnouncesWithoutVisitingItsClients(t *testing.T) {
	a := &Admin{opts: Options{
		History: NewHistory(),
		Snapshot: func() *metrics.Snapshot {
			t.Error("the clients were visited")
			return nil
		},
	}}
	a.opts.History.Record(metrics.Sources{Clients: session.Snapshot{Connected: 200_000}}.Snapshot(), time.Now())
	if got := a.sampleForStatus().s.Value("sessions_connected"); got != 200_000 {
		t.Errorf("got %d clients", got)
	}
}

// No announcement can plant a link, or keep the API from encoding the nodes and their totals.
func FuzzParseStatus(f *testing.F) {
	f.Add(`{"console":"javascript:alert(1)//http://a","problems":[{"link":"/x","response":"x"}]}`)
	f.Add(`{"console":"http://a@b","load":{"rates":{"sent":1.7e308}}}`)
	f.Add(`{"started":"2000-01-01T00:00:00+24:00"}`)
	f.Fuzz(func(t *testing.T, text string) {
		s, ok := parseStatus([]byte(text))
		if !ok {
			return
		}
		nodes := []Node{{NodeReport: s.NodeReport}, {NodeReport: s.NodeReport}}
		if _, err := json.Marshal([]any{nodes, TotalsOf(nodes)}); err != nil {
			t.Error(err)
		}
		if (s.Console != "" && !strings.HasPrefix(s.Console, "http")) || strings.Contains(s.Console, "@") ||
			slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.Link+p.Response != "" }) {
			t.Errorf("accepted %+v", s)
		}
	})
}
