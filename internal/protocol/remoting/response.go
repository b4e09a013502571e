package remoting

import "fmt"

// ResponseError is an error response from a peer.
type ResponseError struct {
	Code    int32
	Remark  string
	Addr    string
	Request int32 // the request code
}

// Error implements error.
func (e *ResponseError) Error() string {
	text := fmt.Sprintf("%s responded with code %d: %s", e.Addr, e.Code, e.Remark)
	if d, ok := e.Denied(); ok && d.Permission != "" {
		text += fmt.Sprintf(" (the account lacks the %s permission)", d.Permission)
	}
	if e.Code == CodeNoSubscription {
		text += " (set rejectPullConsumerEnable=false on the broker, or remove rocketmqGroup)"
	}
	return text
}

// Retriable reports whether the peer has definitely not executed the request, and may accept it
// after a short delay. Any other error either is permanent or leaves open whether the request was
// executed.
func (e *ResponseError) Retriable() bool {
	o := e.Outcome()
	return o == Busy || o == Unavailable
}
