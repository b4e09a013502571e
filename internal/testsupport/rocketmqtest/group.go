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

// Group says how the brokers of a cluster stand to each other.
type Group int

// What there is. In all but Masters the brokers have one broker name, GroupName, and one of them is the master.
const (
	Masters    Group = iota // each broker has queues of its own
	Replicas                // the first broker is the master for good, the others copy from it
	DLedger                 // they elect a leader, which is the master (enableDLegerCommitLog)
	Controlled              // a controller in the name server names the master; from 5.0 on
)

// GroupName is the broker name that all brokers of a group have.
const GroupName = "broker-group"

// free is the address at the one of a server's four ports that RocketMQ does not take by itself: of a broker for DLedger, of a name server for its controller.
func (p ports) free() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(p.listen()-1)) }

// joinGroups tells the brokers of each other. They have their ports, and do not run.
func (c *Cluster) joinGroups() {
	if c.opts.OtherCluster {
		c.brokers[len(c.brokers)-1].Conf("brokerClusterName", "OtherCluster")
	}
	var peers []string
	for i, b := range c.brokers {
		peers = append(peers, fmt.Sprintf("n%d-%s", i, b.ports.free()))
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
			b.Conf("brokerRole", "SLAVE") // until it is elected: a master would take messages before it knows where its queues end, and lose some
			b.Conf("brokerId", "1")
			b.Conf("dLegerGroup", GroupName)
			b.Conf("dLegerPeers", strings.Join(peers, ";"))
			b.Conf("dLegerSelfId", "n"+strconv.Itoa(i))
		case Controlled:
			b.Conf("enableControllerMode", "true")
			b.Conf("controllerAddr", c.controller())
			b.Conf("brokerId", "") // the controller gives them
		}
	}
}

func (c *Cluster) controller() string { return c.namesrv.ports.free() }

// configureNamesrv has the name server know what its brokers are: slaves may act as master when they have enableSlaveActingMaster, and of Controlled ones it is the controller too.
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

// masterAddr finds the broker with id 0 in the list of all brokers; names of numbers are not quoted there.
var masterAddr = regexp.MustCompile(`[{,]"?0"?:"([^"]+)"`)

// Master waits for the name server to name a master of the group that runs, and returns it. A controller gives the role to nobody who lacks messages, so until all have them is
// waited for too.
func (c *Cluster) Master() (*Broker, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	var master *Broker
	err := poll(ctx, func() (bool, error) {
		a, err := c.ask(ctx, c.Namesrv(), clusterInfo, nil, nil)
		if err != nil {
			return false, nil // asked again
		}
		if addr := masterAddr.FindSubmatch(a.body); addr != nil {
			master = c.running(string(addr[1]))
		}
		return master != nil && (c.opts.Group != Controlled || c.inSync(ctx) && c.knowsSlaves(ctx, master)), nil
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

// inSync reports whether the controller knows no broker of the group that lacks messages of the master.
func (c *Cluster) inSync(ctx context.Context) bool {
	a, err := c.ask(ctx, c.controller(), getSyncState, nil, []byte(`["`+GroupName+`"]`))
	return err == nil && strings.Contains(string(a.body), `"notInSyncReplicas":[]`)
}

// knowsSlaves reports whether the master counts all other brokers as in sync. It learns that after the controller does. As long as it counts none, it
// shows messages that no slave has (CommitLog.getConfirmOffset).
func (c *Cluster) knowsSlaves(ctx context.Context, master *Broker) bool {
	a, err := c.ask(ctx, master.Addr, getHAStatus, nil, nil)
	return err == nil && strings.Contains(string(a.body), fmt.Sprintf(`"inSyncSlaveNums":%d`, len(c.brokers)-1))
}

// running is the broker with this address, if it runs.
func (c *Cluster) running(addr string) *Broker {
	for _, b := range c.brokers {
		if b.Addr == addr && b.Running() {
			return b
		}
	}
	return nil
}
