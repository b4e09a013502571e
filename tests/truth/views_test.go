//go:build slow || long

package truth

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// view is one place in which the node shows figures. compare is repeated until it finds no
// difference, because most views are cached for a moment.
type view struct {
	name    string
	compare func(*fleet, *comparison)
	once    bool // reading the view changes the figures, so it must be the last one
}

// views lists what TestFleet checks. A new page or route needs a row here.
func views() []view {
	return []view{
		{name: "GET /overview", compare: (*fleet).compareOverview},
		{name: "the overview page", compare: (*fleet).compareOverviewPage},
		{name: "the clients", compare: (*fleet).compareClients},
		{name: "the client filters", compare: (*fleet).compareClientFilters},
		{name: "the backlogs", compare: (*fleet).compareBacklogs},
		{name: "the bans and the delayed messages", compare: (*fleet).compareBansAndDelayed},
		{name: "the activity", compare: (*fleet).compareActivity},
		{name: "the storage", compare: (*fleet).compareStorage},
		{name: "the disk", compare: (*fleet).compareDisk},
		{name: "the metrics", compare: (*fleet).compareMetrics},
		{name: "$SYS", compare: (*fleet).compareStatus, once: true},
	}
}

// comparison collects the differences between a view and the script.
type comparison struct{ wrong []string }

func (c *comparison) equal(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		c.wrong = append(c.wrong, fmt.Sprintf("%s: got %v, want %v", what, got, want))
	}
}

func (c *comparison) between(what string, got, low, high float64) {
	if got < low || got > high {
		c.wrong = append(c.wrong, fmt.Sprintf("%s: got %v, want %v to %v", what, got, low, high))
	}
}

// shows checks that the text of a page contains a phrase.
func (c *comparison) shows(page, format string, args ...any) {
	if phrase := fmt.Sprintf(format, args...); !strings.Contains(page, " "+phrase+" ") {
		c.wrong = append(c.wrong, fmt.Sprintf("%q is not in: %s", phrase, page))
	}
}

func (f *fleet) get(addr, path string) string {
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + addr + path)
	testutil.Must(f.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		f.t.Fatalf("GET %s: %s, %v\n%s", path, resp.Status, err, body)
	}
	return string(body)
}

func query[T any](f *fleet, path string) (out T) {
	testutil.Must(f.t, json.Unmarshal([]byte(f.get(f.console, "/api/v1"+path)), &out))
	return out
}

var tags = regexp.MustCompile(`<[^>]*>`)

// page returns the text of a console page, with one space around each word.
func (f *fleet) page(path string) string {
	return " " + strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(f.get(f.console, path), " "))), " ") + " "
}

// totals are the figures that several views show.
type totals struct{ online, sessions, offline, subscriptions, unacknowledged, behind, waiting int }

func (f *fleet) totals() totals {
	return totals{
		online: f.sum(func(d *device) int { return one(d.online) }), sessions: f.sum(func(d *device) int { return one(d.persistent) }),
		offline: f.sum(func(d *device) int { return one(!d.online) }), subscriptions: f.sumOnline(func(d *device) int { return d.filters }),
		unacknowledged: f.sumOnline(func(d *device) int { return d.unacknowledged }),
		behind:         f.sumOnline(func(d *device) int { return one(d.waiting > 0) }),
		waiting:        f.sumOnline(func(d *device) int { return d.waiting }),
	}
}

// maxBookkeeping bounds the records that the node itself adds to the log after the script's last
// messages. Lag includes them.
const maxBookkeeping = 10

func (f *fleet) compareOverview(c *comparison) {
	asked := time.Now()
	o, want := query[admin.Overview](f, "/overview"), f.totals()
	answered := time.Now()
	c.equal("clients, sessions, offline, subscriptions, retained, unacknowledged, behind",
		[]int64{o.Clients, o.Sessions, o.Offline, o.Subscriptions, o.Retained, o.Unacknowledged, o.Behind},
		[]int{want.online, want.sessions, want.offline, want.subscriptions, f.retained, want.unacknowledged, want.behind})
	c.between("lag", float64(o.Lag), float64(want.waiting), float64(want.waiting+want.behind*maxBookkeeping))
	for _, p := range o.Problems {
		f.reported[p.Name] = true // some problems clear after a while, so one report is enough
		c.equal(p.Name+" has a remedy", p.Hint != "", true)
		f.page(p.Link)
	}
	c.equal("problems", slices.Sorted(maps.Keys(f.reported)), f.problems)
	c.equal("healthy", o.Health == admin.HealthOK, f.problems == nil)
	// Wrong rates fail at once, because they would drop to 0 and then match.
	var rates comparison
	f.compareRates(&rates, &o.Rates, asked, answered)
	if rates.wrong != nil {
		f.t.Fatal(strings.Join(rates.wrong, "\n"))
	}
}

func (f *fleet) compareRates(c *comparison, r *admin.Rates, asked, answered time.Time) {
	// The interval ends with the node's snapshot, which may be up to a second old.
	interval := time.Duration(r.Seconds * float64(time.Second))
	earliest, latest := slices.MaxFunc([]time.Time{asked.Add(-time.Second), f.ended}, time.Time.Compare).Add(-interval),
		answered.Add(-interval)
	if history := query[admin.Series](f, "/history"); len(history.Times) == 0 {
		latest = f.began // the only sample is from startup, so the rates are exact
	}
	for name, rate := range map[string]float64{
		"received": r.Received, "sent": r.Sent, "connects": r.Connects, "refused": r.Refused,
		"publishesRefused": r.PublishesRefused, "dropped": r.Dropped,
	} {
		var surely, possibly int
		for _, at := range f.counted[name] {
			surely, possibly = surely+one(!at.from.Before(latest)), possibly+one(at.to.After(earliest))
		}
		c.between(name+" in the interval", math.Round(rate*r.Seconds), float64(surely), float64(possibly))
	}
	in, out := f.traffic()
	if latest.Equal(f.began) {
		c.equal("bytes in the interval", []float64{
			math.Round(r.ReceivedBytes * r.Seconds), math.Round(r.SentBytes * r.Seconds),
		},
			[]int{in.bytes, out.bytes})
	}
}

// compareOverviewPage takes the rates from the API, which compareOverview has checked.
func (f *fleet) compareOverviewPage(c *comparison) {
	page, o, want := f.page("/"), query[admin.Overview](f, "/overview"), f.totals()
	c.shows(page, "Devices online %d %d offline with a session", want.online, want.offline)
	c.shows(page, "Largest lag %d", o.Lag)
	c.equal("the page says that nobody is behind", strings.Contains(page, "nobody is behind"), want.behind == 0)
	c.equal("the page says healthy", strings.Contains(page, "The broker is healthy"), f.problems == nil)
	for _, p := range o.Problems {
		c.equal("the page has "+p.Name, strings.Contains(f.get(f.console, "/"), `data-problem="`+p.Name+`"`), true)
	}
	for label, rate := range map[string]float64{
		"Messages in": o.Rates.Received, "Messages out": o.Rates.Sent, "Connects refused": o.Rates.Refused,
		"publishes refused:": o.Rates.PublishesRefused, "messages dropped:": o.Rates.Dropped,
	} {
		shown := -float64(one(!strings.HasSuffix(label, ":"))) // those are left out if they are 0
		if m := regexp.MustCompile(label + ` <?([0-9.]+) ?/s`).FindStringSubmatch(page); m != nil {
			shown, _ = strconv.ParseFloat(m[1], 64)
		}
		rounding := 0.1 + 0.4*float64(one(rate >= 10))
		c.between(label, shown, rate-rounding, rate+rounding)
	}
}

func (f *fleet) compareClients(c *comparison) {
	page, listed := f.page("/clients"), []string(nil)
	for _, got := range query[admin.ClientPage](f, "/clients?limit=1000").Clients {
		listed = append(listed, got.ID)
		d, conn := f.devices[got.ID], got.Connection
		switch {
		case d == nil:
		case !d.online || conn == nil:
			c.equal(got.ID+" is online, and its state", []any{d.online, got.State}, []any{false, admin.Offline})
			c.shows(page, "%s offline alice", got.ID)
		default:
			c.equal(got.ID+": received, sent, unacknowledged, behind", []any{conn.Received, conn.Sent, conn.Unacknowledged, conn.Behind},
				[]any{d.received, d.sent, d.unacknowledged, d.waiting > 0})
			c.shows(page, "%s online alice %s MQTT 5, tcp %d %d %d", got.ID, conn.Address, d.received, d.sent, d.unacknowledged)
		}
		if d != nil {
			details := query[admin.Client](f, "/client?id="+got.ID)
			c.equal(got.ID+": filters, persistent", []any{len(details.Filters), details.Session != nil}, []any{d.filters, d.persistent})
		}
	}
	slices.Sort(listed)
	c.equal("clients", listed, slices.Sorted(maps.Keys(f.devices)))
}

func (f *fleet) compareStorage(c *comparison) {
	page, log := f.page("/storage"), query[admin.Storage](f, "/storage").Log
	c.equal("retained, trimmed", []any{log.Retained, log.Trimmed}, []any{f.retained, false})
	// The log has every QoS 1 and 2 message that was accepted, and an unknown number of session
	// changes.
	in, _ := f.traffic()
	c.between("records", float64(log.Messages), float64(in.acknowledged-len(f.counted["publishesRefused"])), math.Inf(1))
	c.equal("records, as in the metrics", log.Messages, f.metrics()["store_next_offset"])
	c.shows(page, "%d records", log.Messages)
	c.shows(page, "nothing has been deleted")
	c.shows(page, "Retained %d messages", f.retained)
	c.shows(f.page("/groups"), "$share/workers/fleet/jobs Rewind… 2 members, 2 connected, 0 unacknowledged, no lag.")
}

func (f *fleet) metrics() map[string]string {
	all := map[string]string{}
	for line := range strings.SplitSeq(f.get(f.exporter, "/metrics"), "\n") {
		name, value, _ := strings.Cut(strings.TrimPrefix(line, "rocketmqtt_"), " ")
		all[name] = value
	}
	return all
}

// compareMetrics checks the gauges of sessions. tests/metrics checks the counters.
func (f *fleet) compareMetrics(c *comparison) {
	got, want := f.metrics(), f.totals()
	for name, n := range map[string]int{
		"sessions_connected": want.online, "sessions_stored": want.sessions, "sessions_offline": want.offline,
		"subscriptions": want.subscriptions, "retained_messages": f.retained, "catching_up_sessions": want.behind,
	} {
		c.equal(name, got[name], n)
	}
}

// traffic sums up the packets in one direction.
type traffic struct{ bytes, packets, messages, acknowledged, payload int }

func (f *fleet) traffic() (in, out traffic) {
	for _, conn := range f.conns {
		conn.mu.Lock()
		f.addStream(&in, conn.in.Bytes())
		f.addStream(&out, conn.out.Bytes())
		conn.mu.Unlock()
	}
	return in, out
}

func (f *fleet) addStream(to *traffic, b []byte) {
	for to.bytes += len(b); len(b) > 0; to.packets++ {
		length, n := binary.Uvarint(b[1:])
		first, body := b[0], b[1+n:][:length]
		b = b[1+n+len(body):]
		if mqtt.Type(first>>4) == mqtt.PUBLISH {
			var p mqtt.Publish
			testutil.Must(f.t, p.Decode(mqtt.V5, first&0xF, body))
			to.messages, to.acknowledged, to.payload = to.messages+1, to.acknowledged+one(p.QoS > 0), to.payload+len(p.Payload)
		}
	}
}

func (f *fleet) compareStatus(c *comparison) {
	f.freezeStatus()
	in, out := f.traffic()
	want, got, reader := f.totals(), map[string]string{}, f.devices["monitor"]
	for reader.Subscribe("$SYS/broker/#", 0); got["version"] == ""; { // the topics arrive sorted
		p := reader.Receive()
		got[strings.TrimPrefix(string(p.Topic), "$SYS/broker/")] = string(p.Payload)
	}
	f.compareProcess(c, got)
	dropped := len(f.counted["dropped"])
	for name, n := range map[string]int{
		"clients/connected": want.online, "clients/active": want.online, "clients/maximum": f.peak,
		"clients/disconnected": want.offline, "clients/inactive": want.offline, "clients/total": want.online + want.offline,
		"messages/received": in.packets, "messages/sent": out.packets, "bytes/received": in.bytes, "bytes/sent": out.bytes,
		"publish/messages/received": in.messages, "publish/messages/sent": out.messages, "publish/messages/dropped": dropped,
		"publish/bytes/received": in.payload, "publish/bytes/sent": out.payload, "messages/inflight": want.unacknowledged,
		"subscriptions/count": want.subscriptions, "shared_subscriptions/count": 1, "retained messages/count": f.retained,
	} {
		c.equal(name, got[name], n)
	}
	for name, n := range map[string]int{
		"messages/received": in.packets, "messages/sent": out.packets, "bytes/received": in.bytes, "bytes/sent": out.bytes,
		"publish/received": in.messages, "publish/sent": out.messages, "publish/dropped": dropped,
		"sockets": len(f.conns), "connections": len(f.counted["connects"]),
	} {
		for _, minutes := range []float64{1, 5, 15} {
			// Each occurrence adds 1/minutes to the average, which then decays exponentially.
			topic, undecayed := fmt.Sprintf("load/%s/%vmin", name, minutes), float64(n)/minutes
			load, err := strconv.ParseFloat(got[topic], 64)
			testutil.Must(f.t, err)
			c.between(topic, load, undecayed*math.Exp(-(time.Since(f.began)+time.Second).Minutes()/minutes)-0.01, undecayed+0.01)
		}
	}
}
