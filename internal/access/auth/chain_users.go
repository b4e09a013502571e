package auth

// FindUser looks for a name in the password file and the stored users of the chain. tiedID is the
// only client ID that the method which decides about the name allows, or "" if it allows any.
func (c *Chain) FindUser(name string) (tiedID string, found bool) {
	for _, l := range *c.methods.Load() {
		source, ok := l.Authenticator.(hashSource)
		if !ok {
			continue
		}
		if hashes := source.hashes(name); hashes != nil {
			return TiedClientID(hashes[0]), true
		}
	}
	return "", false
}
