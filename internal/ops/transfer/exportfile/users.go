package exportfile

import (
	"bytes"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
)

// SecretsNotice is the Header.Secrets of a file with users.
const SecretsNotice = "This file contains password hashes. Keep it private."

// User is a user of the broker, or the tombstone of a deleted one; see users.Record.
type User struct {
	Name       string        `json:"name"`
	Revoked    int64         `json:"revoked,omitempty,string"`
	Version    int64         `json:"version,omitempty,string"`
	SinceReset int64         `json:"sinceReset,omitempty,string"`
	Hash       string        `json:"hash,omitempty"` // empty in a tombstone
	Old        []OldPassword `json:"old,omitempty"`
}

// OldPassword is a replaced password that stays valid for a while.
type OldPassword struct {
	Hash  string    `json:"hash"`
	Until time.Time `json:"until"`
}

// NewUser converts a record of the user list.
func NewUser(r users.Record) *User {
	u := &User{Name: r.Name, Revoked: r.Revoked, Version: r.Version, SinceReset: r.SinceReset, Hash: r.Hash}
	for _, old := range r.Old {
		u.Old = append(u.Old, OldPassword{Hash: old.Hash, Until: old.Until.UTC()})
	}
	return u
}

// Stored is the inverse of NewUser.
func (u *User) Stored() users.Record {
	r := users.Record{Name: u.Name, Revoked: u.Revoked, Version: u.Version, SinceReset: u.SinceReset, Hash: u.Hash}
	for _, old := range u.Old {
		r.Old = append(r.Old, users.OldPassword(old))
	}
	return r
}

func (v *validator) checkUser(u *User) error {
	if !v.inUsers {
		return errors.New("users need format version 2, and must precede all other records")
	}
	r := u.Stored()
	return r.Validate()
}

// HasUsers reports whether the export that begins with the given bytes may contain users.
func HasUsers(start []byte) bool {
	r, err := NewReader(bytes.NewReader(start))
	return err == nil && r.Header.Version == VersionWithUsers
}
