package auth

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// Judge is asked what clients may do with topics, beside the rules of a file and of their logins. It may be called on any goroutine.
type Judge interface {
	// Judge may wait for the network, until ctx ends. An error: there is no answer, which is never a yes.
	Judge(ctx context.Context, q *Question) (Opinion, error)
	// Name is what people know it by.
	Name() string
}

// Question is whether a client may publish to a topic, or read all topics of a filter.
type Question struct {
	Client *Request   // who wants to; Username is the one that was proved, and there is no password
	Action acl.Action // acl.Publish or acl.Read
	// Delivery marks an acl.Read question about one topic that a subscription has matched.
	Delivery bool
	Topic    string // a filter with acl.Read
	QoS      byte
	Retain   bool // of a message
}

// Opinion is what a Judge says.
type Opinion struct {
	Allowed bool
	Silent  bool      // it has nothing to say: the rules decide alone, and without any the answer is no
	Until   time.Time // the same question has the same answer until then; zero: it is asked again
}
