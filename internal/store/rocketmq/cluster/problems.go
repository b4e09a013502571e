package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// raise raises a problem of RocketMQ. where is a server address, a topic name or a permission. If
// hint is empty, the catalog's hint is used.
//
// The text of the problem is its log line, without the fields that can contain the name of a topic
// or an account, because /readyz reveals it.
func raise(t *health.Tracker, kind *health.Kind, where, hint string, fields ...any) {
	var text strings.Builder
	text.WriteString(kind.Warning)
	for field := range slices.Chunk(fields, 2) {
		if key := field[0]; key != "topic" && key != "resource" && key != "answer" {
			fmt.Fprintf(&text, " %v=%v", key, field[1])
		}
	}
	t.Raise(where, kind.New(text.String()).WithHint(hint), fields...)
}

// expireProblems ends the problems that have not been observed recently. It silently drops the
// problems of a broker's address once that address is not among the masters.
func expireProblems(t *health.Tracker, masters []string) {
	t.Forget(health.RocketMQBrokerUnreachable, masters...)
	t.Forget(health.RocketMQClockSkewed, masters...)
	t.Forget(health.RocketMQDiskFull, masters...)
	t.Expire()
}

// ObserveError raises the problem that an error response from RocketMQ reveals, if any. The
// remoting client reports every error response here, except for Options.OptionalTopic, so a package
// whose requests are delayed or rejected does not have to log the cause itself.
func ObserveError(t *health.Tracker, e *remoting.ResponseError) {
	if e.Code == remoting.CodeServiceNotAvailable && strings.Contains(e.Remark, "disk") {
		raise(t, health.RocketMQDiskFull, e.Addr, "", "address", e.Addr, "answer", e.Remark)
		return
	}

	d, ok := e.Denied()
	switch {
	case !ok:
	case d.Permission == "":
		raise(t, health.RocketMQAccountRejected, e.Addr, "", "address", e.Addr, "answer", e.Remark)
	default:
		raise(t, health.RocketMQPermissionMissing, d.Permission+" "+d.Resource, howToGrant(d),
			"address", e.Addr, "right", d.Permission, "resource", d.Resource)
	}
}

// GrantHint explains how to grant the permission for whose lack a broker has denied a request. It
// returns "" if err has another cause.
func GrantHint(err error) string {
	if e, ok := errors.AsType[*remoting.ResponseError](err); ok {
		if d, _ := e.Denied(); d.Permission != "" {
			return howToGrant(d)
		}
	}
	return ""
}

// howToGrant explains how to grant a missing permission, for the ACL version that denied the
// request.
func howToGrant(d remoting.Denied) string {
	switch {
	case d.Permission == "admin":
		return "set admin: true for the account in the brokers' plain_acl.yml, or create the topics yourself"
	case d.Plain:
		return "add the topic or group with PUB|SUB to the account in the brokers' plain_acl.yml"
	case strings.HasPrefix(d.Resource, "Cluster:"):
		return "run mqadmin updateAcl with -r 'Cluster:*' -a Get -d Allow for the account, as RocketMQ requires since 5.5.1; " +
			"see docs/rocketmq/setup.md#access-rights"
	case d.Permission == "Create":
		return "run mqadmin updateAcl with -a Create for the account and resource, or create the topics yourself"
	}
	return "run mqadmin updateAcl with this permission for the account and resource"
}
