package cluster

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

const (
	// durabilityInterval is the interval between checks of the broker settings. They can change at
	// run time, but rarely do, and each check fetches all of them.
	durabilityInterval = time.Minute
	// durabilityTimeout is the timeout for fetching the settings of all brokers. It can be short,
	// because a broker that misses it keeps its last known settings.
	durabilityTimeout = 3 * time.Second
)

// masterAndSlave is the least number of replicas that includes a slave, because RocketMQ's settings
// count the master as a replica.
const masterAndSlave = 2

// durability describes the failures that acknowledged messages survive, given the settings of all
// brokers.
type durability struct {
	powerLoss bool // whether messages survive a power loss
	text      string
}

// brokerDurability describes how safely one broker stores acknowledged messages.
type brokerDurability struct {
	level      durabilityLevel
	setting    string // the broker setting that determines the durability level
	replicated bool   // whether a slave also has each acknowledged message
	skipsSlave bool   // whether the broker is a SYNC_MASTER that does not wait for a slave
}

type durabilityLevel int

const (
	durabilityUnknown durabilityLevel = iota
	durabilityWeak                    // a broker crash can lose the message
	// The message is in the page cache, so a power loss can lose it.
	durabilityPageCache
	// The message is in the page cache of a majority of a DLedger group.
	durabilityQuorum
	durabilityDisk
)

// Durability describes the failures that acknowledged messages survive, based on the last known
// broker settings. powerLoss is true only if the messages are certain to survive a power loss.
func (c *Cluster) Durability() (powerLoss bool, text string) {
	p := c.durability.Load()
	return p.powerLoss, p.text
}

// WatchDurability calls CheckDurability periodically until the store closes.
func (c *Cluster) WatchDurability() {
	for syncutil.Sleep(c.Context, durabilityInterval) {
		c.CheckDurability(c.Context)
	}
}

// CheckDurability fetches the settings of every broker and logs any change in durability. With
// access control enabled only administrators may read the settings, so the durability may be
// unknown.
func (c *Cluster) CheckDurability(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, durabilityTimeout)
	defer cancel()

	masters := c.Masters()
	if before := c.durability.Load(); before != nil && len(masters) == 0 {
		// All brokers are unavailable. That does not affect durability, so keep the last result.
		return
	}

	brokers := map[string]brokerDurability{}
	var mu sync.Mutex
	ForEachParallel(masters, func(b *Broker) {
		conf, err := c.Client.BrokerConfig(ctx, b.Addr())
		mu.Lock()
		defer mu.Unlock()

		before := c.brokerDurability[b.Name]
		k := before
		if err == nil || IsDenied(err) { // After any other error, keep the last known settings.
			k = parseDurability(conf)
			size, _ := strconv.ParseUint(conf["maxMessageSize"], 10, 31) // 0 if it is missing
			b.maxMessageSize.Store(int32(size))
			b.storeWait.Store(int64(storeWaitOf(conf)))
		}

		if k.setting == dledger5 && before != k {
			c.Log.Warn("DLedger brokers on RocketMQ 5 can lose messages after a crash", "broker", b.Name, "hint", dledger5Hint)
		}
		brokers[b.Name] = k
	})

	c.brokerDurability = brokers
	p := durabilityOf(brokers, c.opts.RequireSendOK)
	if before := c.durability.Swap(&p); before != nil && before.text != p.text {
		c.Log.Warn("broker settings changed the durability of acknowledged messages", "promise", p.text)
	}
}

// dledger5 names a configuration that triggers a bug in RocketMQ 5. After a crash, the broker's
// consume queues can lack messages, because DLedgerCommitLog.dledgerRecoverAbnormally ignores entry
// headers when it computes the end of the log. If that broker becomes the leader, no consumer
// receives these messages.
const (
	dledger5     = "enableDLegerCommitLog=true with RocketMQ 5"
	dledger5Hint = "use a controller instead (enableControllerMode)"
)

// parseDurability derives a broker's durability from its settings. Older brokers lack some of the
// settings.
func parseDurability(conf map[string]string) brokerDurability {
	is := func(key string) bool { return conf[key] == "true" }
	if is("enableDLegerCommitLog") { // DLedger ignores flushDiskType.
		if _, isV5 := conf["recheckReputOffsetFromCq"]; isV5 {
			return brokerDurability{level: durabilityWeak, setting: dledger5}
		}
		return brokerDurability{level: durabilityQuorum, setting: "enableDLegerCommitLog=true", replicated: true}
	}

	k := brokerDurability{level: durabilityPageCache, setting: "flushDiskType=ASYNC_FLUSH"}
	if conf["brokerRole"] == "SYNC_MASTER" {
		k.replicated = waitsForSlave(conf)
		k.skipsSlave = !k.replicated
	}

	switch {
	case conf["flushDiskType"] == "":
		return brokerDurability{}
	// After a failover, the new master may lack the message, and the old master then discards it.
	case is("enableControllerMode") && !is("allAckInSyncStateSet"):
		k.level, k.setting = durabilityWeak, "enableControllerMode=true without allAckInSyncStateSet=true"
	case conf["flushDiskType"] == "SYNC_FLUSH":
		k.level, k.setting = durabilityDisk, "flushDiskType=SYNC_FLUSH"
	// The message stays in the broker's own memory for commitIntervalCommitLog (200 ms).
	case is("transientStorePoolEnable") && !is("writeWithoutMmap"):
		k.level, k.setting = durabilityWeak, "transientStorePoolEnable=true"
	}
	return k
}

// waitsForSlave reports whether a SYNC_MASTER responds with SEND_OK only after a slave has the
// message (CommitLog.handleHA). Brokers of version 4.9 have no inSyncReplicas setting and always
// wait.
func waitsForSlave(conf map[string]string) bool {
	includesSlave := func(key string) bool { n, err := strconv.Atoi(conf[key]); return err == nil && n >= masterAndSlave }
	switch {
	case conf["inSyncReplicas"] == "":
		return true
	// The in-sync set may consist of only the master.
	case conf["enableControllerMode"] == "true" && conf["allAckInSyncStateSet"] == "true",
		conf["enableSlaveActingMaster"] == "true" && conf["enableAutoInSyncReplicas"] == "true":
		return includesSlave("minInSyncReplicas")
	}
	return includesSlave("inSyncReplicas")
}

// durabilityText describes, for each level, the failures that acknowledged messages survive.
var durabilityText = [...]string{
	durabilityUnknown:   "acknowledged messages survive a crash of this process; the brokers' flushDiskType is not known",
	durabilityWeak:      "acknowledged messages survive a crash of this process, but not always a broker crash",
	durabilityPageCache: "acknowledged messages survive a crash of this process and of the brokers, not a power loss",
	durabilityQuorum:    "acknowledged messages survive a crash of this process and the loss of a broker, not a power loss of all brokers",
	durabilityDisk:      "acknowledged messages survive a power loss",
}

// durabilityOf returns the durability of the weakest broker. If strict is true, the node fails any
// message that a broker stored with weaker durability than configured.
func durabilityOf(brokers map[string]brokerDurability, strict bool) durability {
	names := slices.Sorted(maps.Keys(brokers)) // The same settings must yield the same text.
	worst, where := findWeakest(brokers, names)
	switch worst.level {
	case durabilityUnknown:
		where = "failed to read the settings of " + where
	case durabilityDisk:
		where = worst.setting + " on all brokers"
	default:
		where = worst.setting + " on " + where
	}
	text := durabilityText[worst.level] + " (" + where + ")"

	replicated := len(brokers) > 0
	var skipsSlave []string
	for _, name := range names {
		replicated = replicated && brokers[name].replicated
		if brokers[name].skipsSlave {
			skipsSlave = append(skipsSlave, name)
		}
	}
	if replicated && worst.level != durabilityQuorum {
		text += "; they are also replicated to a slave"
	}
	if len(skipsSlave) > 0 {
		text += "; the master does not wait for a slave with inSyncReplicas=1 (" + strings.Join(skipsSlave, ", ") + ")"
	}

	// Only a broker that waits for its disk or a slave can report that the wait has timed out.
	mayTimeOut := (replicated || worst.level == durabilityDisk) && worst.level != durabilityQuorum
	if !strict && mayTimeOut {
		text += "; with requireSendOk=false, messages are acknowledged even if a broker's flush or replication times out"
	}
	return durability{powerLoss: worst.level == durabilityDisk, text: text}
}

// findWeakest returns the durability of the first of the named brokers that has the lowest level,
// and a list of all brokers with that setting. Without brokers, the level is durabilityUnknown.
func findWeakest(brokers map[string]brokerDurability, names []string) (worst brokerDurability, where string) {
	var weakest []string
	for i, name := range names {
		switch k := brokers[name]; {
		case i == 0 || k.level < worst.level:
			worst, weakest = k, []string{name}
		case k.level == worst.level && k.setting == worst.setting:
			weakest = append(weakest, name)
		}
	}
	return worst, strings.Join(weakest, ", ")
}

// Accepting returns nil if at least one broker accepts messages, and otherwise an error that
// explains why none does.
func (c *Cluster) Accepting() error {
	masters := c.Masters()
	for _, b := range masters {
		if b.snapshot().isReady(time.Now()) && !c.opts.Problems.IsRaised(health.RocketMQDiskFull, b.Addr()) && !b.IsRetired() {
			return nil
		}
	}

	p := health.RocketMQUnavailable.New("no RocketMQ broker is accepting messages").WithHint("run rocketmqtt doctor to find the cause")
	if len(masters) == 0 {
		p.Text = "no RocketMQ broker is registered with the name servers"
	} else if causes := c.opts.Problems.List(health.RocketMQ); len(causes) > 0 {
		var texts, hints []string
		for _, cause := range causes {
			texts = append(texts, cause.Text)
			hints = append(hints, cause.Hint)
		}
		p.Text = p.Text + ": " + strings.Join(texts, ", and ")
		p.Hint = strings.Join(slices.Compact(hints), "; ")
	}
	return &health.Error{Problem: p}
}
