// Package remoting is a client for RocketMQ's remoting protocol. It supports the name servers and
// brokers of versions 4.9 and 5.x.
//
//	c, err := remoting.New(remoting.Options{Namesrv: []string{"127.0.0.1:9876"}})
//	defer c.Close()
//	route, err := c.Route(ctx, "orders")
//	addr, _ := route.Master("broker-a")
//	req := &remoting.SendRequest{Topic: "orders", Body: b}
//	c.Send(addr, req, time.Now().Add(3*time.Second), func(r remoting.SendResult, err error) { ... })
//
// # Frames
//
//	+---------+-----------------+------------+-------------------+
//	| length  | type(1) hlen(3) |   header   |       body        |
//	+---------+-----------------+------------+-------------------+
//	  4 bytes       4 bytes       hlen bytes   length - 4 - hlen
//
// The header is either JSON (type 0) or binary (type 1, class RocketMQSerializable). Requests use a
// binary header if their code fits into 16 bits, and JSON otherwise. Responses may use either type.
//
// # Connections
//
// There are two connections per address (see [Link]), so that sends are never delayed by
// pull responses. A connection is created by the first request that needs it, and dials on its own
// goroutine, so a nonblocking call never waits for a dial. Requests are encoded directly into the
// connection's write buffer. One goroutine writes all accumulated requests with a single system
// call, a second reads responses, and a third enforces deadlines. Close waits for all of them.
//
// # Guarantees
//
//   - A callback is called exactly once, with no lock held. It runs on the connection's reader
//     goroutine, on its deadline goroutine, or on the goroutine that detected the loss of the
//     connection. If the request is rejected immediately, it runs on the caller's goroutine before
//     the call returns. It must not block, because that would delay all other responses on the
//     connection.
//   - Send and Pull never block. If a connection has too many pending requests or too many
//     unwritten bytes, they fail immediately with an error that matches [ErrFull] and [ErrNotSent].
//   - The arguments of a call (request, body and strings) are copied, so they may be reused as soon
//     as the call returns.
//   - Every error indicates whether the peer may have executed the request. See [ErrNotSent],
//     [ErrUnknown] and [ResponseError].
//   - Requests to one address over one link are written in the order of the calls, as long as
//     [Client.Generation] does not change.
package remoting
