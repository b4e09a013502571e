package rocketmqtest

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

const (
	requestTimeout  = 10 * time.Second // responses take milliseconds, but the machine may be busy
	maxResponseSize = 1 << 20
	clusterInfo     = 106 // RequestCode.GET_BROKER_CLUSTER_INFO
)

// response is a server's response to a request.
type response struct {
	Code   int               `json:"code"`
	Remark string            `json:"remark"`
	Fields map[string]string `json:"extFields"`

	body []byte
}

// isRegistered reports whether the name server knows a broker at addr. To check only that the name
// server responds, pass an empty address and look at the error.
func (c *Cluster) isRegistered(ctx context.Context, addr string) (bool, error) {
	a, err := c.request(ctx, c.Namesrv(), clusterInfo, nil, nil)
	if err != nil {
		return false, err
	}
	return a.Code == 0 && strings.Contains(string(a.body), `"`+addr+`"`), nil
}

// request sends one request on a new connection. This package has its own minimal implementation of
// RocketMQ's protocol (RemotingCommand with a JSON header), so that it does not depend on the code
// under test.
func (c *Cluster) request(ctx context.Context, addr string, code int, fields map[string]string, body []byte) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	nc, err := c.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = nc.Close() }()
	deadline, _ := ctx.Deadline()
	if err := nc.SetDeadline(deadline); err != nil {
		return nil, err
	}
	header, err := json.Marshal(map[string]any{
		"code": code, "language": "JAVA", "version": 0, "opaque": 1, "flag": 0, "serializeTypeCurrentRPC": "JSON", "extFields": fields,
	})
	if err != nil {
		return nil, err
	}
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(body)))
	// a high byte of 0 selects JSON
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	if _, err := nc.Write(append(append(frame, header...), body...)); err != nil {
		return nil, err
	}
	return readResponse(nc)
}

func readResponse(r io.Reader) (*response, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	total := binary.BigEndian.Uint32(size[:])
	if total < 4 || total > maxResponseSize {
		return nil, fmt.Errorf("invalid response size of %d bytes", total)
	}
	frame := make([]byte, total)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	end := 4 + binary.BigEndian.Uint32(frame)&0xff_ffff
	if end > total {
		return nil, fmt.Errorf("header of %d bytes does not fit in a response of %d bytes", end-4, total)
	}
	a := &response{body: frame[end:]}
	return a, json.Unmarshal(frame[4:end], a)
}

// dial connects to a server, using TLS if the servers require it.
func (c *Cluster) dial(ctx context.Context, addr string) (net.Conn, error) {
	if c.opts.TLS == TLSEnforcing {
		d := tls.Dialer{Config: c.ClientTLS()}
		return d.DialContext(ctx, "tcp", addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// isListening reports whether addr accepts TCP connections.
func isListening(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var d net.Dialer
	nc, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	_ = nc.Close()
	return true
}
