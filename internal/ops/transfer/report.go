package transfer

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
)

// Report counts the contents of an export, or the part of it that was imported.
type Report struct {
	Sessions      int64 `json:"sessions"`
	Subscriptions int64 `json:"subscriptions"`
	// Pending counts a message once for each session or shared subscription that it is pending for.
	Pending  int64 `json:"pending"`
	Retained int64 `json:"retained"`
	Delayed  int64 `json:"delayed,omitempty" doc:"The number of pending delayed messages."`
	Users    int64 `json:"users,omitempty"`
	// Revocations counts the tombstones of deleted users.
	Revocations int64 `json:"revocations,omitempty"`
	// UsersKept counts the users and tombstones that the broker has in this or a newer version.
	UsersKept int64 `json:"usersKept,omitempty"`
	// Repeated counts the sessions, shared backlogs and retained messages that an earlier import of
	// the same file has imported.
	Repeated int64     `json:"repeated"`
	LeftOut  []LeftOut `json:"leftOut,omitempty"`
	Done     bool      `json:"done"` // false in a progress report
}

// LeftOut lists the items of one kind that were left out for the same reason.
type LeftOut struct {
	What   string   `json:"what"`
	Reason string   `json:"reason"`
	Count  int64    `json:"count"`
	Names  []string `json:"names"` // the first maxNames distinct ones
}

// These limits bound a Report, whose text may come from the file. Items beyond them are still
// counted.
const (
	maxReasons = 50
	maxNames   = 1000
)

// The kinds of items, for LeftOut.What.
const (
	aSession      = "session"
	aSubscription = "subscription"
	aPending      = "pending message"
	aRetained     = "retained message"
	aPropertyList = "property list"
	aUser         = "user"
	aWill         = "will message"
)

// LeaveOut adds n items to r.LeftOut.
func (r *Report) LeaveOut(what, name, reason string, n int64) {
	what, name, reason = fmt.Sprintf("%.40s", what), fmt.Sprintf("%.200s", name), fmt.Sprintf("%.300s", reason)
	find := func() int {
		return slices.IndexFunc(r.LeftOut, func(l LeftOut) bool { return l.What == what && l.Reason == reason })
	}
	if find() < 0 && len(r.LeftOut) >= maxReasons {
		what, reason = "item", "other reasons"
	}
	if find() < 0 {
		r.LeftOut = append(r.LeftOut, LeftOut{What: what, Reason: reason})
	}
	l := &r.LeftOut[find()]
	l.Count += n
	if len(l.Names) < maxNames && !slices.Contains(l.Names, name) {
		l.Names = append(l.Names, name)
	}
}

// Verify reads a whole export and counts its contents. If the file is invalid, the error wraps
// exportfile.ErrInvalid.
func Verify(in io.Reader) (*Report, error) {
	r, err := exportfile.NewReader(in)
	if err != nil {
		return nil, err
	}
	report := &Report{Done: true}
	for {
		switch rec, err := r.Next(); {
		case errors.Is(err, io.EOF):
			return report, nil
		case err != nil:
			return nil, err
		case rec.User != nil && rec.User.Hash == "":
			report.Revocations++
		case rec.User != nil:
			report.Users++
		case rec.Session != nil:
			report.Sessions++
			report.Subscriptions += int64(len(rec.Session.Subscriptions))
		case rec.Pending != nil:
			report.Pending++
		case rec.Retained != nil:
			report.Retained++
		case rec.Delayed != nil:
			report.Delayed++
		case rec.LeftOut != nil:
			report.LeaveOut(rec.LeftOut.What, rec.LeftOut.Name, rec.LeftOut.Reason, 1)
		}
	}
}
