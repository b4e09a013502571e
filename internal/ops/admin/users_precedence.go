package admin

import "github.com/rocketmqtt/rocketmqtt/internal/access/users"

// UserRank says how a stored user ranks against the other methods that have its name. Each listener
// has its own order of methods.
type UserRank struct {
	Decides   bool   // the stored user decides on at least one listener
	Yields    bool   // another method decides on at least one listener
	Overrides string // names a password file that comes after the stored user, or is empty
}

// checkPrecedence refuses a change that would not do what it seems to, because a password file or a
// setting has the name too. item identifies the change in its request.
func (a *Admin) checkPrecedence(c *users.Change, item string) error {
	if c.UnlessExists {
		return nil
	}
	where := a.opts.ShadowOf(c.Name)
	if where == "" {
		return nil
	}

	rank := a.opts.RankOf(c.Name)
	hint := "nothing was changed; change the password there, as with rocketmqtt passwd FILE USER, or remove the name from there first"
	switch {
	case rank.Decides && a.isStored(c.Name): // nothing else can replace the stored password
		return nil
	case rank.Overrides == "" || rank.Yields:
	case c.KeepOld > 0:
		hint = "nothing was changed; only a stored password can be kept, so first run rocketmqtt users import with that file"
	default:
		return nil
	}
	return &Error{Kind: Conflict, Title: "the name is already in use", Detail: item + " is defined by " + where, Hint: hint}
}

func (a *Admin) isStored(name string) bool {
	u, known := a.opts.Users.Find(name)
	return known && !u.Revoked
}

// isDefinedElsewhere reports whether a password file or a setting has a name, whatever its rank.
func (a *Admin) isDefinedElsewhere(name string) bool {
	return a.opts.ShadowOf(name) != "" || a.opts.RankOf(name).Overrides != ""
}

// UsersInUse is the number of names that already have a password.
type UsersInUse struct {
	InUse int `json:"inUse" doc:"How many of the names belong to a stored user or to a user of a password file."`
}

// CountUsersInUse returns how many passwords SetUsers would replace for these names.
func (a *Admin) CountUsersInUse(names []string) (out UsersInUse, err error) {
	if err := a.checkUsersReady(); err != nil {
		return out, err
	}
	names, err = distinctUserNames(names)
	for _, name := range names {
		if a.isStored(name) || a.isDefinedElsewhere(name) {
			out.InUse++
		}
	}
	return out, err
}
