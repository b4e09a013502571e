package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

const proxyHint = "check yourself that flushDiskType is SYNC_FLUSH if messages must survive a power loss, " +
	"that fileReservedTime is at least 72 hours, that slaveTimeout is about 500 if masters wait for slaves, " +
	"and that the clocks are synchronized"

// listBrokers fetches the broker list. A proxy has none, so the route of the registry stands in for
// it, because that topic is on every broker.
func (c *Cluster) listBrokers(ctx context.Context) (remoting.ClusterInfo, error) {
	info, err := c.Client.ClusterInfo(ctx)
	if !errors.Is(err, remoting.ErrProxy) {
		return info, err
	}

	route, err := c.Client.Route(ctx, c.opts.RegistryTopic)
	if errors.Is(err, remoting.ErrTopicNotExist) {
		return info, fmt.Errorf("RocketMQ's proxy cannot create topics; rocketmqtt doctor lists what to create: %w", err)
	}

	info = remoting.ClusterInfo{Brokers: map[string]remoting.Broker{}, Clusters: map[string][]string{}}
	for _, b := range route.Brokers {
		info.Brokers[b.Name] = b
		info.Clusters[b.Cluster] = append(info.Clusters[b.Cluster], b.Name)
	}
	return info, err
}

// WarnAboutProxy logs what the guarantees depend on, if a proxy keeps this node from checking it.
func (c *Cluster) WarnAboutProxy() {
	if c.Client.IsProxied() {
		c.Log.Warn("RocketMQ's proxy hides the brokers' flush mode, retention time and clocks", "hint", proxyHint)
	}
}

func (c *checker) checkSharedPulls() {
	// Waiting until the count has doubled keeps a lasting shortage from filling the log.
	const growthPerWarning = 2
	if n := c.cluster.Client.SharedPulls(); n > growthPerWarning*c.sharedPulls {
		c.sharedPulls = n
		c.cluster.Log.Warn("too many concurrent pulls through RocketMQ's proxy; messages can be late", "pulls", n,
			"hint", "use fewer first-level topics or queues, or raise memoryLimit and the open file limit")
	}
}

// Resources lists what has to exist in RocketMQ if the nodes cannot create it.
type Resources struct {
	Cluster  string           // may be empty
	Queues   map[string]int32 // per broker, by topic
	Registry string           // the topic that every broker needs
	Channel  string           // the optional topic between the nodes, which is not in Queues
	Users    string           // the optional topic of the stored users, which is not in Queues
	Group    string
}

// ExamineProxy follows Examine if the client has found a proxy. It reports each missing resource
// with the command that creates it.
func ExamineProxy(ctx context.Context, client *remoting.Client, need Resources) []Finding {
	routes, err := surveyRoutes(ctx, client, need)
	if err != nil {
		return []Finding{{Key: "no-routes", Level: LevelError, Text: "the proxy does not provide routes: " + err.Error()}}
	}

	where := "-n NAMESRV -c " + cmp.Or(routes.cluster, "CLUSTER")
	found := []Finding{{
		Key: "hidden-settings", Level: LevelWarning,
		Text: "the proxy hides the brokers' flush mode, retention time and clocks", Hint: proxyHint,
	}}
	for _, topic := range routes.missing {
		name := client.FullName(topic)
		command := createTopicCommand(where, name, need.Queues[topic])
		found = append(found, Finding{
			Key: "no-topic " + name, Level: LevelError, Text: "topic " + name + " has to be created", Hint: command,
		})
	}
	if _, err := client.Route(ctx, need.Users); errors.Is(err, remoting.ErrTopicNotExist) {
		name := client.FullName(need.Users)
		found = append(found, Finding{
			Key: "no-topic " + name, Level: LevelWarning,
			Text: "users cannot be stored without the topic " + name, Hint: createTopicCommand(where, name, 1),
		})
	}
	return append(found, examinePulls(ctx, client, routes.topicOn, need.Group, where)...)
}

// routeSurvey is what the routes of the required topics show. A proxy has no broker list, so they
// are the only source of the brokers and of the cluster's name.
type routeSurvey struct {
	missing []string          // the topics that have to be created
	topicOn map[string]string // one topic for each broker's address
	cluster string            // empty if it is not configured and no topic exists
}

func surveyRoutes(ctx context.Context, client *remoting.Client, need Resources) (*routeSurvey, error) {
	s := &routeSurvey{topicOn: map[string]string{}, cluster: need.Cluster}
	isUnusable := func(b remoting.Broker) bool {
		return b.Addrs[masterID] == "" || (need.Cluster != "" && b.Cluster != need.Cluster)
	}

	withRegistry := 0
	for _, topic := range slices.Sorted(maps.Keys(need.Queues)) {
		route, err := client.Route(ctx, topic)
		if err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
			return nil, err
		}

		brokers := slices.DeleteFunc(route.Brokers, isUnusable)
		if len(brokers) == 0 {
			s.missing = append(s.missing, topic)
		}
		if topic == need.Registry {
			withRegistry = len(brokers)
		}
		for _, b := range brokers {
			s.topicOn[b.Addrs[masterID]] = topic
			s.cluster = b.Cluster
		}
	}

	// Unlike the other topics, the registry has to be on every broker. If it is on none, the loop
	// has listed it already.
	if withRegistry > 0 && withRegistry < len(s.topicOn) {
		s.missing = append(s.missing, need.Registry)
	}
	return s, nil
}

func createTopicCommand(where, topic string, queues int32) string {
	return fmt.Sprintf("mqadmin updateTopic %s -t %s -r %d -w %[3]d -a +message.type=NORMAL", where, topic, queues)
}

// examinePulls checks that the group can read from each broker.
func examinePulls(ctx context.Context, client *remoting.Client, topicOn map[string]string, group, where string) (found []Finding) {
	name := client.FullGroupName(group)
	create := "mqadmin updateSubGroup " + where + " -g " + name
	if len(topicOn) == 0 && group != PullGroup {
		return []Finding{{
			Key: "unchecked-group", Level: LevelWarning,
			Text: "group " + name + " is needed too, but cannot be checked without a topic", Hint: create,
		}}
	}

	addrs := slices.Sorted(maps.Keys(topicOn))
	found = make([]Finding, len(addrs))
	ForEachParallel(addrs, func(addr string) {
		_, err := client.PullSync(ctx, addr, &remoting.PullRequest{Group: group, Topic: topicOn[addr], MaxMsgs: 1})
		f := &found[slices.Index(addrs, addr)]
		switch refused, _ := errors.AsType[*remoting.ResponseError](err); {
		case err == nil:
			*f = Finding{Key: "pulls " + addr, Text: "broker " + addr + ": responds"}
		case refused != nil && refused.Code == remoting.CodeGroupNotExist:
			*f = Finding{Key: "no-group", Level: LevelError, Text: "group " + name + " has to be created", Hint: create}
		case refused != nil && refused.Code == remoting.CodeNoSubscription:
			*f = pullsRejected(addr, name)
		default:
			*f = Finding{
				Key: "pulls-fail " + addr, Level: LevelError,
				Text: fmt.Sprintf("broker %s cannot be read: %v", addr, err), Hint: "check the broker and the account's rights",
			}
		}
	})
	return found
}
