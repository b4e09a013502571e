package auth

// ByListener selects an Authenticator by the listener that the client connected to.
type ByListener struct {
	Authenticator                          // the default for listeners without an override
	Overrides     map[string]Authenticator // keyed by Request.Listener
}

func (l *ByListener) at(listener string) Authenticator {
	if own := l.Overrides[listener]; own != nil {
		return own
	}
	return l.Authenticator
}

// Authenticate implements Authenticator.
func (l *ByListener) Authenticate(r *Request) (Identity, Result) {
	return l.at(r.Listener).Authenticate(r)
}

// Begin implements Exchanger.
func (l *ByListener) Begin(method string, r *Request) Exchange {
	if x, ok := l.at(r.Listener).(Exchanger); ok {
		return x.Begin(method, r)
	}
	return nil
}
