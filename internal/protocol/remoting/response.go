package remoting

import "fmt"

// ResponseError is an answer that refuses a request.
type ResponseError struct {
	Code    int32
	Remark  string
	Addr    string
	Request int32 // the code of the request
}

// Error implements error.
func (e *ResponseError) Error() string {
	text := fmt.Sprintf("%s answered code %d: %s", e.Addr, e.Code, e.Remark)
	if d, ok := e.Denied(); ok && d.Right != "" {
		text += fmt.Sprintf(" (the account lacks the right %s)", d.Right)
	}
	return text
}

// Retriable says that the peer has done nothing of the request, for certain, and may do it when it is asked again a little later. What is not
// retriable is refused for a reason that lasts, or may have been done.
func (e *ResponseError) Retriable() bool {
	o := e.Outcome()
	return o == Busy || o == Unavailable
}
