package tools

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Exit statuses. Those above exitUsage are error numbers of libmosquitto.
const (
	exitOK           = 0
	exitFailed       = 1
	exitUsage        = 2
	exitProtocol     = 2
	exitNotConnected = 4
	exitLost         = 7
	exitTLS          = 8
	exitProxy        = 16
	exitTimeout      = 27
	exitInterrupted  = 255 // mosquitto_sub was stopped before it received a CONNACK
)

// Error lines of mosquitto's tools, which scripts search for.
const (
	textProtocol = "Error: A network protocol error occurred when communicating with the broker.\n"
	textRefused  = "Error: The connection was refused.\n"
	textLost     = "Error: The connection was lost.\n"
	textTLS      = "Error: A TLS error occurred.\n"
)

// failure is an error together with the way in which mosquitto's tools report it.
type failure struct {
	status int    // their exit status
	stderr string // their output on standard error
	cause  error  // our explanation, if there is more to say
	usage  bool   // the user can fix it by changing the command line
	loud   bool   // it is printed despite --quiet
	// mosquitto would have succeeded, so the cause is printed in both dialects
	explain bool
}

// Error implements error.
func (f *failure) Error() string {
	if f.cause != nil {
		return f.cause.Error()
	}
	return strings.TrimSpace(strings.TrimPrefix(f.stderr, "Error: "))
}

// Unwrap returns the cause.
func (f *failure) Unwrap() error { return f.cause }

// badArgument returns the error for an invalid command line. The text includes its line endings,
// because mosquitto prints a blank line after some errors.
func badArgument(format string, args ...any) error {
	return &failure{status: exitFailed, stderr: "Error: " + fmt.Sprintf(format, args...), usage: true, loud: true}
}

// badSetup returns the error for an argument that turns out to be unusable, such as a missing file.
func badSetup(text string, cause error) error {
	return &failure{status: exitFailed, stderr: text, cause: cause, usage: true, explain: text == ""}
}

// report prints err and returns the exit status. The subcommands print mosquitto's text too, so
// that a script that searches for it works in both dialects.
func (o *options) report(err error) int {
	if err == nil || errors.Is(err, context.Canceled) {
		return exitOK
	}
	f := &failure{status: exitFailed, cause: err, explain: true}
	errors.As(err, &f)
	o.quiet = o.quiet && !f.loud
	o.warn("%s", f.stderr)
	if f.cause != nil && (f.explain || !o.Mosquitto) {
		o.warn("rocketmqtt: %v\n", AddHint(f.cause))
	}
	switch {
	case o.Mosquitto || errors.Is(err, errTimeout):
		return f.status
	case f.usage:
		return exitUsage
	}
	return exitFailed
}

// dialFailure classifies an error that occurred before CONNECT was sent.
func dialFailure(err error) error {
	f := &failure{status: exitFailed, cause: err}
	var lookup *net.DNSError
	var system syscall.Errno
	var op *net.OpError
	var dial dialError
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case !errors.As(err, &dial):
		f.status, f.stderr, f.explain = exitTLS, textTLS, isGoRestriction(err)
	case errors.As(err, &lookup):
		f.stderr = "Unable to connect (Lookup error.).\n"
	case errors.As(err, &system):
		f.stderr = "Error: " + Strerror(system) + "\n"
	case errors.As(err, &op) && strings.HasPrefix(op.Op, "socks"):
		f.status, f.stderr = exitProxy, "Error: Proxy error.\n"
	default:
		f.stderr = "Error: Connection timed out\n"
	}
	return f
}

func isClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, errno.ConnReset)
}

// isHandshakeCutShort reports whether a server has ended a TLS or WebSocket handshake without
// giving a reason.
func isHandshakeCutShort(err error) bool {
	return !errors.As(err, new(dialError)) && (isClosedByPeer(err) || strings.HasSuffix(err.Error(), "but got 400"))
}

// explainEarlyClose lists the causes of a connection that ends before CONNACK. They look the same
// to a client.
func (n *Node) explainEarlyClose() error {
	guess := "it may require TLS or a PROXY header from this address, may be overloaded, or may not be an MQTT broker"
	if n.TLS != nil || n.WebSocket != "" { // the handshake has ruled out both
		guess = "it may not be an MQTT broker, or may be overloaded"
	}
	return fmt.Errorf("%s closed the connection without a CONNACK: %s; its log should have the reason", cmp.Or(n.Socket, n.Addr), guess)
}

// Strerror returns the C library's text for the system error in err.
func Strerror(err error) string {
	text := err.Error()
	if system := syscall.Errno(0); errors.As(err, &system) {
		text = system.Error()
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

// isGoRestriction reports whether err rejects a certificate that some OpenSSL versions accept.
func isGoRestriction(err error) bool {
	return strings.Contains(err.Error(), "insecure algorithm") || strings.Contains(err.Error(), "failed to parse certificate")
}

// AddHint appends advice for the user to a connection error.
func AddHint(err error) error {
	var refused *client.Refusal
	var unknown x509.UnknownAuthorityError
	var names x509.HostnameError
	hint := ""
	switch {
	case errors.As(err, &refused) && (refused.Code == mqtt.BadUserNameOrPassword ||
		(refused.Code == mqtt.NotAuthorized && strings.Contains(refused.What, "connection"))):
		hint = "pass credentials with -u and -P"
	case errors.As(err, &refused) && refused.Code == mqtt.NotAuthorized:
		hint = "this user is not authorized: rocketmqtt check --user NAME --topic TOPIC shows which rule applies"
	case isGoRestriction(err):
		hint = "issue the certificate again with a current OpenSSL and -sha256; the keys and the CA can stay"
	case errors.As(err, &unknown):
		hint = "specify the CA certificate with --cafile"
	case errors.As(err, &names):
		hint = "connect to a host name that the certificate lists, or use --insecure"
	case strings.Contains(err.Error(), "tls: certificate required"):
		hint = "pass a client certificate with --cert and --key"
	default:
		return err
	}
	return fmt.Errorf("%w\n%s", err, hint)
}

// refusalText returns mosquitto's line for a CONNACK with the given code, as it is on the wire.
func refusalText(v mqtt.Version, code byte) string {
	if v < mqtt.V5 {
		reasons := map[byte]string{
			1: "unacceptable protocol version", 2: "identifier rejected", 3: "broker unavailable", 4: "bad user name or password",
			5: "not authorised", // mosquitto's spelling
		}
		return "Connection error: Connection Refused: " + cmp.Or(reasons[code], "unknown reason") + ".\n"
	}
	text := reasonText(mqtt.ReasonCode(code))
	if mqtt.ReasonCode(code) == mqtt.UnsupportedProtocolVersion {
		text += ". Try connecting to an MQTT v5 broker, or use MQTT v3.x mode."
	}
	return "Connection error: " + text + "\n"
}

// reasonText returns the name that the specification gives a reason code.
func reasonText(code mqtt.ReasonCode) string {
	_, name, _ := strings.Cut(code.String(), " ")
	return cmp.Or(name, "Unknown reason")
}
