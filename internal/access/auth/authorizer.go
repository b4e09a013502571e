package auth

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// Authorizer is an external source of permissions, which is consulted in addition to the ACL file
// and the rules from the authentication method. It must be safe for concurrent use.
type Authorizer interface {
	// Authorize may block on the network until ctx is done. An error means that no decision is
	// available, and must never be treated as permission.
	Authorize(ctx context.Context, q *AuthzRequest) (AuthzResult, error)
	// Name identifies the authorizer in messages.
	Name() string
}

// AuthzRequest asks whether a client may publish to a topic, or read all topics that match a
// filter.
type AuthzRequest struct {
	Client *Request   // Username is the verified principal, and there is no password
	Action acl.Action // acl.Publish or acl.Read
	// Delivery marks an acl.Read request for a single topic that a subscription has matched.
	Delivery bool
	Topic    string // a topic filter if Action is acl.Read
	Group    string // the share name of a shared subscription, which is not part of Topic
	QoS      byte
	Retain   bool // the RETAIN flag of a publish
}

// AuthzResult is the decision of an Authorizer.
type AuthzResult struct {
	Allowed bool
	// Abstained leaves the decision to the ACL rules. If there are none, access is denied.
	Abstained bool
	// Until is how long the result may be cached. Zero means that it must not be cached.
	Until time.Time
}
