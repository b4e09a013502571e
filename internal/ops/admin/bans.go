package admin

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// Ban is a ban that is in effect.
type Ban struct {
	Kind    string     `json:"kind" enum:"client,user,address" doc:"What value identifies."`
	Value   string     `json:"value" doc:"The client ID, the user name, or the IP address or network."`
	Reason  string     `json:"reason,omitempty" doc:"A note for operators."`
	By      string     `json:"by,omitempty" doc:"The operator who added the ban, or automatic for a flapping client."`
	Since   time.Time  `json:"since" doc:"When the ban was added."`
	Expires *time.Time `json:"expires,omitempty" doc:"Absent if the ban is permanent."`
	Purge   bool       `json:"purge,omitempty" doc:"True if the ban also removes wills, delayed messages and retained messages."`
	Purged  *Purged    `json:"purged,omitempty" doc:"What the purge has removed. Only in the response to adding a ban with purge."`
	Notes   []string   `json:"notes,omitempty" doc:"Warnings, such as that the ban ends when the broker stops. Only in the response to adding a ban."`
}

// NewBan is a request to add a ban.
type NewBan struct {
	Kind, Value string
	Reason      string
	Duration    time.Duration // 0 makes the ban permanent
	Purge       bool
}

// action describes the request for the audit log.
func (b *NewBan) action() string {
	if b.Purge {
		return "ban and purge " + b.Kind
	}
	return "ban " + b.Kind
}

// BanPage is one page of bans, ordered by kind and value.
type BanPage struct {
	Bans []Ban  `json:"bans" doc:"The bans, ordered by kind and value."`
	Next string `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`

	Notes []string `json:"notes,omitempty" doc:"Remarks, such as that the bans end when the broker stops."`
}

func (a *Admin) banOf(b *ban.Ban) Ban {
	out := Ban{Kind: string(b.Kind), Value: b.Value, Reason: b.Reason, By: b.By, Since: time.UnixMilli(b.Version).UTC(), Purge: b.Purge}
	if plain, user, isScoped := b.CutUser(); isScoped {
		out.Value, out.Reason = plain.Value, b.Reason+describeScope(user)
	}
	if b.Expires != 0 {
		out.Expires = new(a.opts.Bans.Expiry(b).UTC())
	}
	return out
}

// describeScope returns the text that follows the reason of a ban that applies to only one user.
func describeScope(user string) string {
	if user == "" {
		return "; applies only to anonymous clients"
	}
	return "; applies only to the user " + user
}

// Bans lists the bans in effect. after is the Next field of the previous page, or "" for the first
// page.
func (a *Admin) Bans(after string, limit int) BanPage {
	kind, value, _ := strings.Cut(after, ":")
	bans, more := a.opts.Bans.Page(ban.Key{Kind: ban.Kind(kind), Value: value}, limit)
	page := BanPage{Bans: make([]Ban, len(bans)), Notes: a.volatilityNotes("bans")}
	for i, b := range bans {
		page.Bans[i] = a.banOf(b)
		if more {
			page.Next = string(b.Kind) + ":" + b.Value
		}
	}
	return page
}

// FindBan returns a ban that applies to a client ID, a user or an address, or nil if there is none.
func (a *Admin) FindBan(client, user string, address netip.Addr) *Ban {
	if b := a.opts.Bans.CheckAuthenticated(client, user, address); b != nil {
		return new(a.banOf(b))
	}
	return nil
}

// BanOf returns the ban with exactly this kind and value, or nil. It may have just expired.
func (a *Admin) BanOf(kind, value string) *Ban {
	key, _ := ban.NewKey(ban.Kind(kind), value) // no ban has an invalid key
	if b := a.opts.Bans.Get(key); b != nil && !b.Lifted {
		return new(a.banOf(b))
	}
	return nil
}

// IsAutomatic reports whether the broker has imposed the ban itself.
func (b *Ban) IsAutomatic() bool { return b.By == ban.Automatic }

// Ban adds a ban, or replaces the one with the same kind and value. With Purge, it returns once the
// messages have been removed.
func (a *Admin) Ban(ctx context.Context, b NewBan) (Ban, error) {
	added, err := a.addBan(ctx, b)
	a.audit(ctx, b.action(), aboutBan(b.Kind, b.Value), err)
	return added, err
}

func aboutBan(kind, value string) auditSubject {
	switch ban.Kind(kind) {
	case ban.Client:
		return aboutClient(value)
	case ban.User: // unlike aboutUsers, this logs any name as it is
		return auditSubject{text: value, target: newTarget(health.UserSubject, value)}
	}
	return about(value)
}

func (a *Admin) addBan(ctx context.Context, b NewBan) (Ban, error) {
	key, err := ban.NewKey(ban.Kind(b.Kind), b.Value)
	if err != nil {
		return Ban{}, banError(err)
	}
	add := a.opts.Bans.Add
	if b.Purge {
		add = a.opts.Bans.AddWithPurge
	}
	added, err := add(key, b.Reason, operator.CallerOf(ctx).Name, b.Duration)
	if err != nil {
		return Ban{}, banError(err)
	}
	out := a.banOf(&added)
	out.Notes = a.volatilityNotes("bans")
	if err := a.shareBans(ctx); err != nil || !b.Purge {
		return out, err
	}
	purged, err := a.purge(ctx)
	out.Purged = &purged
	if err != nil {
		return out, &Error{
			Kind: Unavailable, Title: "the ban is in effect, but its purge is incomplete", Detail: err.Error(),
			Hint: "the node keeps trying for as long as the ban lasts",
		}
	}
	return out, nil
}

// LiftBan ends a ban.
func (a *Admin) LiftBan(ctx context.Context, kind, value string) error {
	err := a.liftBan(ctx, kind, value)
	a.audit(ctx, "lift ban of "+kind, aboutBan(kind, value), err)
	return err
}

func (a *Admin) liftBan(ctx context.Context, kind, value string) error {
	key, err := ban.NewKey(ban.Kind(kind), value)
	if err == nil {
		err = a.opts.Bans.Lift(key)
	}
	if err != nil {
		return banError(err)
	}
	return a.shareBans(ctx)
}

func (a *Admin) shareBans(ctx context.Context) error {
	if a.opts.Cluster == nil {
		return nil
	}
	if err := a.opts.Cluster.ShareBans(ctx); err != nil {
		return &Error{
			Kind: Unavailable, Title: "the change has only been applied on this node so far", Detail: err.Error(),
			Hint: "the change is saved, and will reach the other nodes when RocketMQ is available again",
		}
	}
	return nil
}

func banError(err error) *Error {
	switch {
	case errors.Is(err, ban.ErrInvalid):
		return &Error{Kind: Invalid, Title: "invalid ban", Detail: err.Error(), Hint: "correct the request"}
	case errors.Is(err, ban.ErrNotFound):
		return &Error{Kind: NotFound, Title: "ban not found", Hint: "GET /api/v1/bans lists all bans"}
	case errors.Is(err, ban.ErrFull):
		return &Error{Kind: Conflict, Title: "too many bans", Detail: err.Error(), Hint: "ban networks instead of single addresses"}
	}
	return &Error{Kind: Unavailable, Title: "the ban could not be saved", Detail: err.Error(), Hint: "check the disk that holds dataDir"}
}
