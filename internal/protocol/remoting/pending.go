package remoting

import (
	"errors"
	"time"
)

// pending is a request without an answer. Exactly one of the callbacks is set, and it is called exactly once: by whoever has taken the
// pending out of its connection's map, or by the call that could not put it in.
type pending struct {
	send func(SendResult, error)
	pull func(PullResult, error)
	call func(reply, error)

	code     int32 // of the request
	deadline time.Time
	asked    time.Time // when it was queued
	start    uint64    // where its frame begins in the stream of its connection
	size     int       // of its frame
}

// reply is an answer to a call; its fields are its own.
type reply struct {
	addr    string
	request int32 // the code of what it answers
	code    int32
	version int32
	remark  string
	ext     pairs
	body    []byte
}

// err is what the answer says when it is not a success.
func (r *reply) err() error {
	if r.code == CodeSuccess {
		return nil
	}
	return &ResponseError{Code: r.code, Remark: r.remark, Addr: r.addr, Request: r.request}
}

// fail tells the caller that there is no answer.
func (p *pending) fail(err error) {
	switch {
	case p.send != nil:
		p.send(SendResult{}, err)
	case p.pull != nil:
		p.pull(PullResult{}, err)
	default:
		p.call(reply{}, err)
	}
}

// answer hands the caller an answer that came over c.
func (p *pending) answer(c *conn, h *header, body []byte) {
	switch {
	case p.send != nil:
		res, err := sendResult(c.addr, h)
		p.send(res, p.refused(c, err))
	case p.pull != nil:
		res, err := pullResult(c, h, body)
		p.pull(res, p.refused(c, err))
	default:
		// The header's memory is reused by the next frame, and the caller is another goroutine.
		ext := append(pairs(nil), h.ext...)
		r := reply{addr: c.addr, request: p.code, code: h.code, version: h.version, remark: h.remark, ext: ext, body: body}
		_ = p.refused(c, r.err()) // the caller asks for it
		p.call(r, nil)
	}
}

// refused tells Options.Refused of err, if that is a refusal, and returns it.
func (p *pending) refused(c *conn, err error) error {
	var e *ResponseError
	if errors.As(err, &e) {
		e.Request = p.code
		if c.opts.Refused != nil {
			c.opts.Refused(e)
		}
	}
	return err
}
