package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// fetchRouteLocked fetches a topic's route from the name servers and filters it down to the
// configured cluster. For a topic that this node can neither use nor create, the error wraps both
// remoting.ErrTopicNotExist and ErrRefused. The caller must hold t.fetchLock.
func (c *Cluster) fetchRouteLocked(ctx context.Context, t *Topic) (remoting.Route, error) {
	r, err := c.Client.Route(ctx, t.Name)
	if err == nil || errors.Is(err, remoting.ErrTopicNotExist) {
		t.noteMarks(r)
	}
	if err == nil {
		r, err = c.ownRoute(t.Name, r)
	}
	switch {
	case err == nil:
		return r, c.checkStaticLocked(ctx, t, r)
	// Unlike a name server, a proxy authorizes route requests, even for topics that do not exist. A
	// topic that is in use keeps its route, because its consumers expect the messages there.
	case lacksRightToTopic(err) && len(t.Queues()) == 0 && !topic.Reserved(t.Name):
		return r, fmt.Errorf("%w: %w: %w", ErrRefused, remoting.ErrTopicNotExist, err)
	}
	return r, err
}

// lacksRightToTopic reports whether access control has accepted the account but denied the request.
func lacksRightToTopic(err error) bool {
	refused, ok := errors.AsType[*remoting.ResponseError](err)
	if !ok {
		return false
	}
	denied, _ := refused.Denied()
	return denied.Resource != ""
}
