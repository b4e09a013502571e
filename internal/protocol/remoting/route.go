package remoting

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// Route lists the brokers and queues of a topic (class TopicRouteData).
type Route struct {
	Brokers []Broker
	Queues  []QueueData // one entry per broker name
	// Static is set for static topics (since 5.0), whose queue IDs are logical. Queues still
	// describes the brokers' physical queues.
	Static bool
}

// Broker is a master and its slaves, which share one broker name.
type Broker struct {
	Cluster string
	Name    string
	// by broker ID; 0 is the master, and is absent while there is no master
	Addrs map[int64]string
}

// QueueData describes the queues of a topic on one broker.
type QueueData struct {
	Broker      string
	ReadQueues  int32
	WriteQueues int32
	Perm        int32 // PermRead | PermWrite
	SysFlag     int32 // see TopicConfig.SysFlag
}

// Bits of QueueData.Perm and TopicConfig.Perm (class PermName).
const (
	PermWrite int32 = 1 << 1
	PermRead  int32 = 1 << 2
)

// Master returns the address of the master with the given broker name.
func (r Route) Master(broker string) (addr string, ok bool) {
	for _, b := range r.Brokers {
		if b.Name == broker {
			addr, ok = b.Addrs[0]
			return addr, ok
		}
	}
	return "", false
}

// brokerJSON corresponds to class BrokerData.
type brokerJSON struct {
	Cluster string           `json:"cluster"`
	Name    string           `json:"brokerName"`
	Addrs   map[int64]string `json:"brokerAddrs"`
}

// broker converts b, and normalizes its addresses for dialing. An invalid address is left
// unchanged, so that the error is reported when it is dialed.
func (b brokerJSON) broker() Broker {
	for id, addr := range b.Addrs {
		if usable, err := HostPort(addr); err == nil {
			b.Addrs[id] = usable
		}
	}
	return Broker(b)
}

// Route fetches the route of a topic from the name servers. It returns ErrTopicNotExist if the
// topic has no route.
func (c *Client) Route(ctx context.Context, topic string) (Route, error) {
	r, err := c.invokeNamesrv(ctx, func(cmd *command) {
		cmd.code = codeRoute
		cmd.str("topic", topic)
		cmd.boolean("acceptStandardJsonOnly", true)
	})
	var refused *ResponseError
	if errors.As(err, &refused) && refused.Code == CodeTopicNotExist {
		return Route{}, fmt.Errorf("topic %q: %w: %w", topic, ErrTopicNotExist, err)
	}
	if err != nil {
		return Route{}, fmt.Errorf("route of topic %q: %w", topic, err)
	}
	route, err := decodeRoute(r.body)
	if err != nil {
		return Route{}, fmt.Errorf("route of topic %q from %s: %w", topic, r.addr, err)
	}
	if c.IsProxied() {
		routeThroughProxy(route)
	}
	return route, nil
}

func decodeRoute(body []byte) (Route, error) {
	var j struct {
		Brokers []brokerJSON `json:"brokerDatas"`
		Queues  []struct {
			Broker string `json:"brokerName"`
			Read   int32  `json:"readQueueNums"`
			Write  int32  `json:"writeQueueNums"`
			Perm   int32  `json:"perm"`
			Flag   int32  `json:"topicSysFlag"`
		} `json:"queueDatas"`
		Mapping map[string]json.RawMessage `json:"topicQueueMappingByBroker"`
	}
	if err := unmarshal(body, &j); err != nil {
		return Route{}, err
	}
	r := Route{Static: len(j.Mapping) > 0}
	for _, b := range j.Brokers {
		r.Brokers = append(r.Brokers, b.broker())
	}
	for _, q := range j.Queues {
		r.Queues = append(r.Queues, QueueData{Broker: q.Broker, ReadQueues: q.Read, WriteQueues: q.Write, Perm: q.Perm, SysFlag: q.Flag})
	}
	return r, nil
}

// ClusterInfo lists all brokers that a name server knows (class ClusterInfo).
type ClusterInfo struct {
	Brokers  map[string]Broker   // by broker name
	Clusters map[string][]string // broker names by cluster name
}

// ClusterInfo fetches the list of all brokers from the name servers.
func (c *Client) ClusterInfo(ctx context.Context) (ClusterInfo, error) {
	if c.IsProxied() {
		return ClusterInfo{}, ErrProxy
	}
	r, err := c.invokeNamesrv(ctx, func(cmd *command) { cmd.code = codeClusterInfo })
	if r.code == CodeNotSupported {
		c.proxied.Store(true)
		return ClusterInfo{}, ErrProxy
	}
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("cluster info: %w", err)
	}
	var j struct {
		Brokers  map[string]brokerJSON `json:"brokerAddrTable"`
		Clusters map[string][]string   `json:"clusterAddrTable"`
	}
	if err := unmarshal(r.body, &j); err != nil {
		return ClusterInfo{}, fmt.Errorf("cluster info from %s: %w", r.addr, err)
	}
	info := ClusterInfo{Brokers: make(map[string]Broker, len(j.Brokers)), Clusters: j.Clusters}
	for name, b := range j.Brokers {
		info.Brokers[name] = b.broker()
	}
	return info, nil
}
