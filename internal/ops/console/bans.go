package console

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type bansPage struct {
	admin.BanPage
	After string
}

func (c *Console) bans(r *http.Request) (page, error) {
	after := r.FormValue("after")
	return &bansPage{c.Admin.Bans(after, pageRows), after}, nil
}

// banPage asks before a ban, and says how many clients each choice would disconnect.
type banPage struct {
	Choices  []banChoice
	Back     string
	Coverage *admin.NodeCoverage // of a count that is incomplete, or nil
}

type banChoice struct {
	Kind, Value string
	Connected   int // the matching clients that are connected to any node
	Coverage    *admin.NodeCoverage
}

func (b banChoice) isMinimum() bool { return b.Coverage != nil && !b.Coverage.Complete }

// Key returns the form value of the choice. It is escaped for the reason given at ask.
func (b banChoice) Key() string { return b.Kind + ":" + url.QueryEscape(b.Value) }

// confirmBan offers the given kind and value or, for a client, its ID, user and address.
func (c *Console) confirmBan(r *http.Request) (page, error) {
	p := &banPage{Choices: []banChoice{{Kind: r.FormValue("kind"), Value: r.FormValue("value")}}, Back: "/bans"}
	if id := r.FormValue("client"); id != "" {
		p.Choices, p.Back = c.banChoices(r, id), clientPath(id)
	}

	// The counts run at once, so that their waits for a silent node do not add up.
	errs := make([]error, len(p.Choices))
	var counting sync.WaitGroup
	for i := range p.Choices {
		counting.Go(func() { errs[i] = c.countBanned(r.Context(), &p.Choices[i]) })
	}
	counting.Wait()

	for i := range p.Choices {
		if errs[i] != nil {
			return nil, errs[i]
		}
		if p.Choices[i].isMinimum() {
			p.Coverage = p.Choices[i].Coverage
		}
	}
	return p, nil
}

func (c *Console) banChoices(r *http.Request, id string) []banChoice {
	var user, address string
	one, history, err := c.findClient(r.Context(), id, admin.EventQuery{Client: id})
	// A client that flaps or is refused is often known only from its events.
	if len(history.Events) > 0 {
		address = history.Events[0].Address
	}
	if err == nil {
		user = one.User
		if one.Connection != nil {
			address = one.Connection.Address
		}
	}
	all := []banChoice{{Kind: "client", Value: id}}
	if user != "" {
		all = append(all, banChoice{Kind: "user", Value: user})
	}
	if peer, err := netip.ParseAddrPort(address); err == nil && peer.Port() != 0 {
		all = append(all, banChoice{Kind: "address", Value: peer.Addr().Unmap().String()})
	}
	return all
}

func (c *Console) countBanned(ctx context.Context, b *banChoice) (err error) {
	switch {
	case b.Value != "" && b.Kind == "client":
		if state := c.Admin.StateOf(b.Value); state == admin.Online || state == admin.Elsewhere {
			b.Connected = 1
		}
	case b.Value != "" && b.Kind == "user":
		b.Connected, b.Coverage, err = c.Admin.Cluster().CountConnections(ctx, b.Value, "")
	case b.Value != "" && b.Kind == "address":
		b.Connected, b.Coverage, err = c.Admin.Cluster().CountConnections(ctx, "", b.Value)
	default:
		return &admin.Error{Kind: admin.Invalid, Title: "invalid ban", Hint: "enter a client ID, a user or an address"}
	}
	return err
}

func (c *Console) ban(r *http.Request) (string, error) {
	kind, escaped, _ := strings.Cut(r.FormValue("key"), ":")
	value, valueErr := url.QueryUnescape(escaped)
	seconds, err := strconv.ParseUint(r.FormValue("seconds"), 10, 32)
	if err != nil || valueErr != nil {
		return "", &admin.Error{Kind: admin.Invalid, Title: "invalid ban", Hint: "choose what to ban, and for how long"}
	}
	request := admin.NewBan{
		Kind: kind, Value: value, Reason: r.FormValue("reason"),
		Duration: time.Duration(seconds) * time.Second, Purge: r.FormValue("purge") != "",
	}
	_, err = c.Admin.Ban(r.Context(), request)
	return "/bans?note=banned", err
}

func (c *Console) confirmLift(r *http.Request) (page, error) {
	return ask(r, &question{
		Title: "Lift this ban?", Name: r.FormValue("value"), Button: "Lift ban", Back: "/bans",
		Text: "Matching clients can connect again at once, unless another ban applies to them.",
		Note: banNote(c.Admin.BanOf(r.FormValue("kind"), r.FormValue("value"))),
	})
}

func (c *Console) liftBan(r *http.Request) (string, error) {
	kind, value := r.FormValue("kind"), r.FormValue("value")
	err := c.Admin.LiftBan(r.Context(), kind, value)
	return "/bans?note=lifted", err
}
