package rocketmqtest

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Group is the replication mode of a cluster's brokers.
type Group int

// The replication modes. In every mode except Masters, the brokers share the broker name GroupName
// and one of them is the master.
const (
	Masters Group = iota // no replication; each broker has its own queues
	// the first broker is the permanent master, and the others replicate from it
	Replicas
	DLedger // the brokers elect the master (enableDLegerCommitLog)
	// a controller in the name server chooses the master; requires 5.0 or newer
	Controlled
)

// GroupName is the broker name shared by all brokers of a group.
const GroupName = "broker-group"

// spareAddr returns the address of the spare port. Each server has four ports, and this is the one
// that RocketMQ does not use by default. A broker uses it for DLedger, and a name server uses it
// for its controller.
func (p ports) spareAddr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(p.listen()-1)) }

// joinGroups configures the brokers for the cluster's replication mode. It must be called after
// their ports are reserved and before they start.
func (c *Cluster) joinGroups() {
	if c.opts.OtherCluster {
		c.brokers[len(c.brokers)-1].Conf("brokerClusterName", "OtherCluster")
	}
	var peers []string
	for i, b := range c.brokers {
		peers = append(peers, fmt.Sprintf("n%d-%s", i, b.ports.spareAddr()))
	}
	for i, b := range c.brokers {
		if c.opts.Group == Masters {
			break
		}
		b.Conf("brokerName", GroupName)
		switch c.opts.Group {
		case Replicas:
			if i > 0 {
				b.Conf("brokerRole", "SLAVE")
				b.Conf("brokerId", strconv.Itoa(i))
			}
		case DLedger:
			b.Conf("enableDLegerCommitLog", "true")
			// Keep the broker a slave until it is elected. If it started as a master, it would
			// accept messages before it knows where its queues end, and would lose some of them.
			b.Conf("brokerRole", "SLAVE")
			b.Conf("brokerId", "1")
			b.Conf("dLegerGroup", GroupName)
			b.Conf("dLegerPeers", strings.Join(peers, ";"))
			b.Conf("dLegerSelfId", "n"+strconv.Itoa(i))
		case Controlled:
			b.Conf("enableControllerMode", "true")
			b.Conf("controllerAddr", c.controller())
			b.Conf("brokerId", "") // the controller assigns broker IDs
		}
	}
}

func (c *Cluster) controller() string { return c.namesrv.ports.spareAddr() }

// configureNamesrv configures the name server for the cluster's replication mode. With Replicas, it
// lets slaves that have enableSlaveActingMaster act as the master. With Controlled, it also runs
// the controller.
func (c *Cluster) configureNamesrv() {
	if c.opts.Group == Replicas {
		c.namesrv.Conf("supportActingMaster", "true")
	}
	if c.opts.Group != Controlled {
		return
	}
	c.namesrv.Conf("enableControllerInNamesrv", "true")
	c.namesrv.Conf("controllerDLegerGroup", "controllers")
	c.namesrv.Conf("controllerDLegerPeers", "n0-"+c.controller())
	c.namesrv.Conf("controllerDLegerSelfId", "n0")
	c.namesrv.Conf("controllerStorePath", c.dir+"/controller")
}

// masterAddr matches the address of the broker with ID 0 in the cluster info. That response is not
// valid JSON if its numeric keys are unquoted, so the pattern accepts both forms.
var masterAddr = regexp.MustCompile(`[{,]"?0"?:"([^"]+)"`)

// Master waits until the name server lists a running master for the group, and returns it. With
// Controlled, it also waits until all replicas are in sync, because the controller never promotes a
// replica that is missing messages.
func (c *Cluster) Master() (*Broker, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	var master *Broker
	err := poll(ctx, func() (bool, error) {
		a, err := c.request(ctx, c.Namesrv(), clusterInfo, nil, nil)
		if err != nil {
			return false, nil // keep polling after an error
		}
		if addr := masterAddr.FindSubmatch(a.body); addr != nil {
			master = c.runningBroker(string(addr[1]))
		}
		return master != nil && (c.opts.Group != Controlled || (c.inSync(ctx) && c.knowsSlaves(ctx, master))), nil
	})
	if err != nil {
		return nil, fmt.Errorf("no broker became master within %s", time.Duration(startTimeout))
	}
	return master, nil
}

const (
	getHAStatus  = 907  // RequestCode.GET_BROKER_HA_STATUS
	getSyncState = 1006 // RequestCode.CONTROLLER_GET_SYNC_STATE_DATA
)

// inSync reports whether the controller considers all brokers of the group to be in sync with the
// master.
func (c *Cluster) inSync(ctx context.Context) bool {
	a, err := c.request(ctx, c.controller(), getSyncState, nil, []byte(`["`+GroupName+`"]`))
	return err == nil && strings.Contains(string(a.body), `"notInSyncReplicas":[]`)
}

// knowsSlaves reports whether the master considers all other brokers to be in sync. The master
// learns this later than the controller does. While it has no in-sync slaves, it lets consumers
// read messages that are not yet replicated (CommitLog.getConfirmOffset).
func (c *Cluster) knowsSlaves(ctx context.Context, master *Broker) bool {
	a, err := c.request(ctx, master.Addr, getHAStatus, nil, nil)
	return err == nil && strings.Contains(string(a.body), fmt.Sprintf(`"inSyncSlaveNums":%d`, len(c.brokers)-1))
}

// runningBroker returns the running broker at addr, or nil if there is none.
func (c *Cluster) runningBroker(addr string) *Broker {
	for _, b := range c.brokers {
		if b.Addr == addr && b.Running() {
			return b
		}
	}
	return nil
}
