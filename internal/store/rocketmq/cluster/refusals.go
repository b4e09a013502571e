package cluster

import (
	"crypto/tls"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// OutcomeOf returns what a broker's answer says of the messages of a request. answered is false if err is no answer.
func OutcomeOf(err error) (outcome remoting.SendOutcome, answered bool) {
	var refused *remoting.ResponseError
	if !errors.As(err, &refused) {
		return remoting.Unexplained, false
	}
	return refused.Outcome(), true
}

// IsForbidden reports whether access control refuses a request, or a broker has no right to write. Any other refusal may be over with the next try.
func IsForbidden(err error) bool {
	outcome, answered := OutcomeOf(err)
	return answered && outcome == remoting.Forbidden
}

// IsDenied reports whether a broker refuses for a reason that lasts: mostly access control.
func IsDenied(err error) bool {
	var refused *remoting.ResponseError
	return errors.As(err, &refused) && !refused.Retriable()
}

// IsUnreachable reports whether nobody answered, so that asking for more is of no use now.
func IsUnreachable(err error) bool {
	var refused *remoting.ResponseError
	return !errors.As(err, &refused)
}

// IsMissing reports whether a broker says that it does not have the topic.
func IsMissing(err error) bool {
	var refused *remoting.ResponseError
	return errors.As(err, &refused) && refused.Code == remoting.CodeTopicNotExist
}

// adviceOn returns what to change, if err has a reason of its own; else "".
func adviceOn(err error) string {
	if bad := new(tls.CertificateVerificationError); errors.As(err, &bad) {
		return "its certificate is not trusted: set rocketmqCaCertFile to the authority that signed it, and name servers and brokers as it does"
	}
	return ""
}
