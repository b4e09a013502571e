//go:build slow || long

package truth

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// ban bans a client ID through the console's form.
func (f *fleet) ban(id string) {
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.PostForm("http://"+f.console+"/bans/add", url.Values{"key": {"client:" + id}, "seconds": {"0"}})
	testutil.Must(f.t, err)
	testutil.Must(f.t, resp.Body.Close())
	f.bans++
	f.events[[2]string{"ban client", ""}]++
}

// listIDs returns the IDs on all pages of a list of clients, and the total on its last page.
func (f *fleet) listIDs(parameters string) (ids []string, total string) {
	for after := ""; ; {
		p := query[admin.ClientPage](f, "/clients?limit=7&"+parameters+"&after="+url.QueryEscape(after))
		for _, c := range p.Clients {
			ids = append(ids, c.ID)
		}
		after = p.Next
		if after == "" {
			return ids, fmt.Sprint(p.Total, " ", p.TotalIs)
		}
	}
}

func (f *fleet) compareClientFilters(c *comparison) {
	all := slices.Sorted(maps.Keys(f.devices))
	c.shows(f.page("/clients"), "%d clients.", len(all))
	for parameters, matches := range map[string]func(string, *device) bool{
		"user=alice":                       func(string, *device) bool { return true },
		"user=bob":                         func(string, *device) bool { return false },
		"state=offline":                    func(_ string, d *device) bool { return !d.online },
		"state=persistent":                 func(_ string, d *device) bool { return d.persistent },
		"address=127.0.0.0/8&listener=tcp": func(_ string, d *device) bool { return d.online },
		"search=pump-&state=connected":     func(id string, d *device) bool { return d.online && strings.HasPrefix(id, "pump-") },
		"subscription=fleet/jobs":          func(id string, _ *device) bool { return strings.HasPrefix(id, "worker-") },
	} {
		want := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return !matches(id, f.devices[id]) })
		got, total := f.listIDs(parameters)
		c.equal(parameters, []any{got, total}, []any{want, fmt.Sprint(len(want), " exact")})
		c.shows(f.page("/clients?"+parameters), "%d matching clients.", len(want))
	}
	for order, value := range map[string]func(*device) int{
		"received": func(d *device) int { return d.received }, "sent": func(d *device) int { return d.sent },
		"traffic": func(d *device) int { return d.received + d.sent }, "lag": func(d *device) int { return d.waiting },
	} {
		rank := func(id string) int { return one(f.devices[id].online) * (1 + value(f.devices[id])) }
		got, _ := f.listIDs("sort=" + order)
		c.equal("by "+order, got,
			slices.SortedStableFunc(slices.Values(all), func(a, b string) int { return cmp.Compare(rank(b), rank(a)) }))
	}
}

func (f *fleet) compareBacklogs(c *comparison) {
	for id, d := range f.devices {
		if d.online {
			continue
		}
		b, bytes := query[admin.Backlog](f, "/client/backlog?id="+id), d.waiting*len("on")
		c.equal(id+": count, bytes, listed, exact", []any{b.Count, b.Bytes, len(b.Messages), b.Exact},
			[]any{d.waiting, bytes, d.waiting, true})
		c.shows(f.page("/client?id="+id), "%d message%s pending, %d B.", d.waiting, strings.Repeat("s", one(d.waiting != 1)), bytes)
	}
}

func (f *fleet) compareBansAndDelayed(c *comparison) {
	c.equal("bans", strings.Count(f.page("/bans"), " Lift… "), f.bans)
	c.shows(f.page("/bans/add?client=monitor"), "Client ID monitor 1 client connected User alice %[1]d clients connected "+
		"Address 127.0.0.1 %[1]d clients connected", f.totals().online)
	page := f.page("/delayed")
	c.shows(page, "%d messages pending in total,", f.delayed)
	c.equal("delayed messages", strings.Count(page, " fleet/0/set later back-end 1 "), f.delayed)
	c.shows(f.page("/bridges"), "No bridge is configured on this node.")
}

func (f *fleet) compareActivity(c *comparison) {
	page, each, folded := f.page("/activity"), map[[2]string]int{}, map[[2]string]int{}
	for _, e := range query[admin.EventPage](f, "/events?limit=1000").Events {
		each[[2]string{e.What, e.Client}] += e.Count
	}
	for _, e := range query[admin.EventPage](f, "/events?limit=1000&fold=true").Events {
		folded[[2]string{e.What, e.Client}] = e.Count
		row := strings.Replace(e.What, "client refused", "connect refused", 1)
		if e.Count > 1 {
			row += fmt.Sprint(" ×", e.Count)
		}
		if e.By != "" {
			row += " by the " + strings.Replace(e.By, "server", "broker", 1)
		}
		if e.ByOperator {
			row += " by an operator " + e.About
		}
		c.shows(strings.ToLower(page), "%s", strings.ToLower(strings.TrimSpace(row+" "+e.Client)))
	}
	c.equal("events", each, f.events)
	c.equal("folded events", folded, f.events)
}
