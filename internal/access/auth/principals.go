package auth

import "slices"

// These stand for principals whose names are not known. No user name has a control character.
const (
	theStoredUser        = "\x7fstored"
	anyUser, anotherUser = "\x7fany", "\x7fanother"
)

// TwoPrincipals returns up to two different principals that could authenticate with any of the
// chains right now. That is enough to tell whether there are several, also when the results of
// several nodes are combined. All anonymous clients are the one principal "".
func TwoPrincipals(chains []*Chain) []string {
	several := []string{anyUser, anotherUser}
	var names []string
	var stored *Users
	for _, c := range chains {
		for _, l := range *c.methods.Load() {
			switch m := l.Authenticator.(type) {
			case *Anonymous:
				if m.TrustUsername {
					return several
				}
				names = append(names, "")
			case *Signature:
				names = append(names, m.Username)
			case *SingleUser:
				names = append(names, m.Username)
			case *PasswordFile:
				all := m.current.Load().all
				for _, u := range all[:min(len(all), 2)] {
					names = append(names, u.name)
				}
			case *Users:
				stored = m
			default: // tokens, certificates, servers and functions can admit any name
				return several
			}
		}
	}

	if stored != nil {
		isStored := func(name string) bool { return stored.list.Hashes(name) != nil }
		switch n := stored.list.Count(); {
		case n > 1:
			return several
		case n == 1 && !slices.ContainsFunc(names, isStored):
			names = append(names, theStoredUser)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > 1 {
		return several
	}
	return names
}
