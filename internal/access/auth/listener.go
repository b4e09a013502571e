package auth

import "errors"

// ByListener holds the Authenticator of each listener, by Request.Listener. It refuses the clients
// of any other listener.
type ByListener map[string]Authenticator

// Authenticate implements Authenticator.
func (l ByListener) Authenticate(r *Request) (Identity, Result) {
	if own := l[r.Listener]; own != nil {
		return own.Authenticate(r)
	}
	return Identity{Err: errors.New("the listener has no authentication methods")}, NotKnown
}

// Begin implements Exchanger.
func (l ByListener) Begin(method string, r *Request) Exchange {
	if x, ok := l[r.Listener].(Exchanger); ok {
		return x.Begin(method, r)
	}
	return nil
}
