package remoting

import (
	"errors"
	"time"
)

// pending is a request that is awaiting its response. Exactly one of the callbacks is set, and it
// is called exactly once, either by the goroutine that removes the request from its connection's
// map, or by the call that failed to add it.
type pending struct {
	send func(SendResult, error)
	pull func(PullResult, error)
	call func(reply, error)

	borrowed *conn // the connection, if this request has it to itself; see pullPool

	keepalive Keepalive

	code     int32 // request code
	isPing   bool
	isQuiet  bool // see Options.QuietTopic
	deadline time.Time
	queuedAt time.Time // when the request was queued
	start    uint64    // position of the request's frame in the connection's outgoing stream
	size     int       // size of the frame in bytes
}

// reply is the response to a call. It does not alias the connection's buffers.
type reply struct {
	addr    string
	request int32 // code of the corresponding request
	code    int32
	version int32
	remark  string
	ext     pairs
	body    []byte
}

// err returns a *ResponseError unless the response indicates success.
func (r *reply) err() error {
	if r.code == CodeSuccess {
		return nil
	}
	return &ResponseError{Code: r.code, Remark: r.remark, Addr: r.addr, Request: r.request}
}

func (p *pending) release() {
	if cn := p.borrowed; cn != nil {
		cn.client.giveBack(cn)
	}
}

// fail calls the callback with an error, for a request that got no response.
func (p *pending) fail(err error) {
	p.release()
	switch {
	case p.send != nil:
		p.send(SendResult{}, err)
	case p.pull != nil:
		p.pull(PullResult{}, err)
	default:
		p.call(reply{}, err)
	}
}

// complete calls the callback with a response that arrived over c.
func (p *pending) complete(c *conn, h *header, body []byte) {
	p.release()
	switch {
	case p.send != nil:
		res, err := sendResult(c.addr, h)
		p.send(res, p.reportRefusal(c, err))
	case p.pull != nil:
		res, err := pullResult(c, h, body)
		p.pull(res, p.reportRefusal(c, err))
	default:
		// Copy the fields, because the next frame reuses the header's buffer and the caller reads
		// them on another goroutine.
		ext := append(pairs(nil), h.ext...)
		r := reply{addr: c.addr, request: p.code, code: h.code, version: h.version, remark: h.remark, ext: ext, body: body}
		_ = p.reportRefusal(c, r.err()) // The caller gets the error from reply.err.
		p.call(r, nil)
	}
}

// reportRefusal passes err to Options.Refused if it is an error response, and returns err.
func (p *pending) reportRefusal(c *conn, err error) error {
	var e *ResponseError
	if errors.As(err, &e) {
		e.Request = p.code
		if c.opts.Refused != nil && !p.isQuiet {
			c.opts.Refused(e)
		}
	}
	return err
}
