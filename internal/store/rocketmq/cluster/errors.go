package cluster

import (
	"crypto/tls"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// OutcomeOf returns what a broker's error response implies about the messages in the request.
// answered is false if err is not a response from a broker.
func OutcomeOf(err error) (outcome remoting.SendOutcome, answered bool) {
	var refused *remoting.ResponseError
	if !errors.As(err, &refused) {
		return remoting.Unexplained, false
	}
	return refused.Outcome(), true
}

// IsForbidden reports whether a request was denied by access control or because the broker is
// read-only. Other rejections may go away on retry.
func IsForbidden(err error) bool {
	outcome, answered := OutcomeOf(err)
	return answered && outcome == remoting.Forbidden
}

// IsBusy reports whether a broker rejected a request because it is overloaded. A broker does that
// with any request that has been queued for 200 ms, and usually accepts the next one.
func IsBusy(err error) bool {
	outcome, answered := OutcomeOf(err)
	return answered && outcome == remoting.Busy
}

// IsDenied reports whether a broker rejected a request for a permanent reason, usually access
// control.
func IsDenied(err error) bool {
	var refused *remoting.ResponseError
	return errors.As(err, &refused) && !refused.Retriable()
}

// IsUnreachable reports whether the server did not respond at all, in which case further requests
// are pointless for now.
func IsUnreachable(err error) bool {
	var refused *remoting.ResponseError
	return !errors.As(err, &refused)
}

// IsMissing reports whether the broker responded that it does not have the topic.
func IsMissing(err error) bool {
	var refused *remoting.ResponseError
	return errors.As(err, &refused) && refused.Code == remoting.CodeTopicNotExist
}

// hintFor returns a specific fix for err, or "" if there is none.
func hintFor(err error) string {
	if bad := new(tls.CertificateVerificationError); errors.As(err, &bad) {
		return "its certificate is not trusted: set rocketmqCaCertFile to the CA that signed it, " +
			"and address name servers and brokers by the names in the certificate"
	}
	return ""
}
