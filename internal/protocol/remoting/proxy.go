package remoting

import (
	"errors"
	"fmt"
	"strings"
)

// RocketMQ's proxy stands in for the name servers and for all brokers. It forwards sends, pulls and
// offset requests to the broker that they name, and supports no administration.
//
// This file makes the brokers behind it look like directly connected ones. Each gets an address of
// the form NAME@proxy with its own connections, and an error response that means "I cannot reach
// that broker" becomes the error of a lost connection.

const proxySuffix = "@proxy" // a real address ends with a port

// ErrProxy is returned by ClusterInfo if Options.Namesrv names proxies. A client works with proxies
// only after it has returned this error.
var ErrProxy = errors.New("RocketMQ's proxy does not list the brokers")

// IsProxied reports whether ClusterInfo has returned ErrProxy.
func (c *Client) IsProxied() bool { return c.proxied.Load() }

// routeThroughProxy replaces the addresses in r. The address that a proxy announces defaults to a
// local one, which may be neither reachable nor in its certificate.
func routeThroughProxy(r Route) {
	for _, b := range r.Brokers {
		for id := range b.Addrs {
			b.Addrs[id] = b.Name + proxySuffix
		}
	}
}

func isBehindProxy(addr string) bool { return strings.HasSuffix(addr, proxySuffix) }

// addressBroker names the broker in a request. It returns the proxy's own answer, without asking,
// if the proxy would not forward the request.
func addressBroker(cmd *command, addr string) error {
	name := "bname"
	switch cmd.code {
	case codeSendMessageV2, codeSendBatch:
		name = "n"
	case codePullMessage, codeQueryOffset, codeUpdateOffset, codeSearchOffset, codeMaxOffset, codeMinOffset:
	default:
		return &ResponseError{Code: CodeNotSupported, Remark: "the proxy does not forward this request", Addr: addr, Request: cmd.code}
	}
	if cmd.fields[cmd.n-1].name != name { // SendRequest.BrokerName
		cmd.str(name, strings.TrimSuffix(addr, proxySuffix))
	}
	return nil
}

// forwardingErrors lists the responses with which the proxy reports that it got none from the
// broker (AbstractRemotingActivity.writeErrResponse).
var forwardingErrors = [...]struct {
	code   int32
	remark string // prefix of the remark; "" matches any
	kind   error
	lost   bool // the proxy has no connection to the broker, which may therefore have restarted
}{
	{CodeSystemError, "connect to ", ErrNotSent, true},
	{CodeSystemError, "send request to <", ErrUnknown, true},
	{CodeSystemError, "wait response on the channel <", ErrUnknown, false},
	{CodeSystemError, "invoke", ErrUnknown, false}, // too many requests, or a slow connect
	// The proxy looks a broker up as the topic of the same name.
	{CodeTopicNotExist, "No topic route info in name server", ErrNotSent, true},
	// If the broker has no master, the proxy sends the request to a name server.
	{CodeNotSupported, "", ErrNotSent, true},
}

const typeUnspecified = "TopicMessageType validate failed, the expected type is UNSPECIFIED"

// IsTypeUnspecified reports whether a proxy has refused a send because it knows no message type for
// the topic. Either the topic has the type UNSPECIFIED, or the proxy could not fetch the type from
// a random broker. The response does not say which, so the send is worth retrying.
func IsTypeUnspecified(err error) bool {
	e, ok := errors.AsType[*ResponseError](err)
	return ok && e.Code == CodeMessageIllegal && strings.HasPrefix(e.Remark, typeUnspecified)
}

// translateProxyError handles an error response from a proxy. If it returns nil, h is the response
// that a broker would have given.
func (c *Client) translateProxyError(addr string, h *header) error {
	for _, prefix := range [...]string{"User:", "check signature failed", "username cannot be null"} {
		if h.code == CodeSystemError && strings.HasPrefix(h.remark, prefix) {
			h.code = CodeNoPermission
		}
	}
	// MQClientException and MQBrokerException repeat the code at the start of their messages.
	if strings.HasPrefix(h.remark, "CODE: ") {
		h.remark = strings.TrimPrefix(h.remark, fmt.Sprintf("CODE: %d  DESC: ", h.code))
	}
	for _, e := range &forwardingErrors {
		if h.code == e.code && strings.HasPrefix(h.remark, e.remark) && isBehindProxy(addr) {
			cause := fmt.Errorf("the proxy reports: %s", h.remark)
			// A new generation makes the readers check their offsets.
			if pulls := c.connected(addr, LinkPull); pulls != nil && e.lost {
				pulls.fail(cause)
			}
			return &Error{Addr: addr, Kind: e.kind, Err: cause}
		}
	}
	return nil
}
