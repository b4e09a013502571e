package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Rewind moves a recipient to a point in time.
type Rewind struct {
	Kind string `json:"kind" enum:"session,group,bridge,webhook" doc:"What to move."`
	Name string `json:"name" minLength:"1" maxLength:"65535" doc:"The client ID, $share/NAME/FILTER, or the bridge's or webhook's name."`
	To   string `json:"to" minLength:"1" doc:"now, beginning, a duration before now such as 90m or 2d, or an RFC 3339 time."`
}

// String describes the request, for the audit log and for the command's confirmation.
func (r *Rewind) String() string { return fmt.Sprintf("%.20s %.200q to %.50q", r.Kind, r.Name, r.To) }

// Rewound is the result of a Rewind.
type Rewound struct {
	Time time.Time `json:"time" doc:"The recipient continues with the messages that were stored at or after this time."`
}

// Rewind makes a recipient get the stored messages from a time on, and skip the earlier ones.
func (a *Admin) Rewind(ctx context.Context, r *Rewind) (Rewound, error) {
	done, err := a.rewind(ctx, r)
	subject := about(r.String())
	if r.Kind == "session" {
		subject.target = newTarget(health.ClientSubject, r.Name)
	}
	a.audit(ctx, "rewind", subject, err)
	return done, err
}

func (a *Admin) rewind(ctx context.Context, r *Rewind) (Rewound, error) {
	move, name := a.opts.Sessions.RewindSession, r.Name
	switch r.Kind {
	case "session":
	case "group":
		move = a.opts.Sessions.RewindGroup
	case "bridge":
		name = store.ConsumerPrefix + name
	case "webhook":
		name = store.ConsumerPrefix + store.WebhookPrefix + strings.TrimPrefix(name, store.WebhookPrefix)
	default:
		return Rewound{}, &Error{Kind: Invalid, Title: "unknown kind of recipient", Hint: "use session, group, bridge or webhook"}
	}
	var at time.Time
	err := a.await(ctx, func(ctx context.Context) (err error) {
		at, err = move(ctx, name, strings.TrimSpace(r.To))
		if errors.Is(err, store.ErrTakenOver) {
			owner, _ := a.cluster.ownerOf(name)
			return &Error{
				Kind: Conflict, Title: "the client keeps reconnecting to another node",
				Detail: "the rewind may be incomplete; the client was last seen on " + owner.describe(),
				Hint:   "repeat it while the client is banned, or " + owner.redirect(),
			}
		}
		return r.explain(err)
	})
	if err != nil {
		return Rewound{}, err
	}
	return Rewound{at.UTC()}, nil
}

func (r *Rewind) explain(err error) error {
	const refused = "the session cannot be rewound"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, session.ErrRewindTime):
		return &Error{Kind: Invalid, Title: "invalid time", Detail: fmt.Sprintf("%.100q", r.To), Hint: err.Error()}
	case errors.Is(err, session.ErrNoRecipient):
		return &Error{
			Kind: NotFound, Title: "nothing to rewind", Detail: fmt.Sprintf("there is no %s %.200q", r.Kind, r.Name),
			Hint: "a session must be persistent, and a group is named $share/NAME/FILTER",
		}
	case errors.Is(err, session.ErrNoBacklog):
		return &Error{Kind: Conflict, Title: refused, Detail: err.Error(), Hint: "for a shared subscription, rewind its group"}
	case errors.Is(err, session.ErrWillPending):
		return &Error{Kind: Conflict, Title: refused, Detail: err.Error(), Hint: "try again when willGrace has passed"}
	}
	return storeError(err)
}
