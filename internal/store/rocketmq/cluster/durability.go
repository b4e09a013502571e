package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	durabilityEvery   = time.Minute     // between looks at the brokers' settings, which may change while they run
	durabilityPatient = 3 * time.Second // for the answers of all brokers
)

// durability is what acknowledged messages survive, by the brokers' settings.
type durability struct {
	power bool // a power loss
	text  string
}

// keeping is how a broker keeps acknowledged messages.
type keeping struct {
	level   keepLevel
	setting string // that decides the level
	copied  bool   // a slave has each message too
	idle    bool   // it is a SYNC_MASTER that waits for no slave
}

type keepLevel int

const (
	keepsUnknown keepLevel = iota
	keepsLoosely           // a crash of the broker can take it
	keepsInCache           // the machine's memory has it: a power loss can take it
	keepsInGroup           // the memory of most brokers of a DLedger group has it
	keepsOnDisk
)

// Durability says what acknowledged messages survive, by the brokers' last answers. powerLoss is true only if that is
// certain.
func (c *Cluster) Durability() (powerLoss bool, text string) {
	p := c.durability.Load()
	return p.power, p.text
}

// WatchDurability calls CheckDurability regularly, until the store closes.
func (c *Cluster) WatchDurability() {
	for Pause(c.Context, durabilityEvery); c.Context.Err() == nil; Pause(c.Context, durabilityEvery) {
		c.CheckDurability(c.Context)
	}
}

// CheckDurability asks every broker for its settings, and logs when the durability changes. With access control only
// administrators may ask; then the durability is not known.
func (c *Cluster) CheckDurability(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, durabilityPatient)
	defer cancel()
	masters := c.Masters()
	if before := c.durability.Load(); before != nil && len(masters) == 0 {
		return // all brokers are away, and what they have is as safe as before
	}
	brokers := map[string]keeping{}
	var mu sync.Mutex
	SideBySide(masters, func(b *Broker) {
		conf, err := c.Client.BrokerConfig(ctx, b.Addr())
		mu.Lock()
		defer mu.Unlock()
		before := c.keeping[b.Name]
		k := before
		if err == nil || IsDenied(err) { // else the broker does not answer now
			k = keepingOf(conf)
			c.warnOfRetention(b.Name, conf)
		}
		if k.setting == dledger5 && before != k {
			c.Log.Warn("DLedger brokers of RocketMQ 5 can lose messages after a crash", "broker", b.Name, "hint", dledger5Hint)
		}
		brokers[b.Name] = k
	})
	c.keeping = brokers
	p := durabilityOf(brokers, c.opts.RequireSendOK)
	if before := c.durability.Swap(&p); before != nil && before.text != p.text {
		c.Log.Warn("what acknowledged messages survive has changed with the brokers' settings", "promise", p.text)
	}
}

// dledger5 is a setting with a fault of RocketMQ 5. After a crash, such a broker's index of the queues can lack
// messages, because DLedgerCommitLog.dledgerRecoverAbnormally ignores the headers of entries when it adds up where the
// log ends. If the broker becomes leader, nobody gets these messages.
const (
	dledger5     = "enableDLegerCommitLog=true with RocketMQ 5"
	dledger5Hint = "use a controller instead (enableControllerMode)"
)

// keepingOf reads a broker's settings. Older brokers lack some of them.
func keepingOf(conf map[string]string) keeping {
	is := func(key string) bool { return conf[key] == "true" }
	if is("enableDLegerCommitLog") { // flushDiskType does not matter
		if _, five := conf["recheckReputOffsetFromCq"]; five {
			return keeping{level: keepsLoosely, setting: dledger5}
		}
		return keeping{level: keepsInGroup, setting: "enableDLegerCommitLog=true", copied: true}
	}
	k := keeping{level: keepsInCache, setting: "flushDiskType=ASYNC_FLUSH"}
	if conf["brokerRole"] == "SYNC_MASTER" {
		k.copied = waitsForSlave(conf)
		k.idle = !k.copied
	}
	switch {
	case conf["flushDiskType"] == "":
		return keeping{}
	case is("enableControllerMode") && !is("allAckInSyncStateSet"): // the next master need not have the message, and the old one then drops it
		k.level, k.setting = keepsLoosely, "enableControllerMode=true without allAckInSyncStateSet=true"
	case conf["flushDiskType"] == "SYNC_FLUSH":
		k.level, k.setting = keepsOnDisk, "flushDiskType=SYNC_FLUSH"
	case is("transientStorePoolEnable") && !is("writeWithoutMmap"): // the process alone has it for commitIntervalCommitLog, 200 ms
		k.level, k.setting = keepsLoosely, "transientStorePoolEnable=true"
	}
	return k
}

// waitsForSlave reports whether a SYNC_MASTER answers SEND_OK only when a slave has the message (CommitLog.handleHA).
// Brokers of 4.9 always do; they have no inSyncReplicas.
func waitsForSlave(conf map[string]string) bool {
	atLeastTwo := func(key string) bool { n, err := strconv.Atoi(conf[key]); return err == nil && n >= 2 }
	switch {
	case conf["inSyncReplicas"] == "":
		return true
	case conf["enableControllerMode"] == "true" && conf["allAckInSyncStateSet"] == "true", // the set may be the master alone
		conf["enableSlaveActingMaster"] == "true" && conf["enableAutoInSyncReplicas"] == "true":
		return atLeastTwo("minInSyncReplicas")
	}
	return atLeastTwo("inSyncReplicas")
}

// survivesAt says what acknowledged messages survive at each level.
var survivesAt = [...]string{
	keepsUnknown: "acknowledged messages survive a crash of this process; the brokers' flushDiskType is not known",
	keepsLoosely: "acknowledged messages survive a crash of this process, not always one of a broker",
	keepsInCache: "acknowledged messages survive a crash of this process and of the brokers, not a power loss",
	keepsInGroup: "acknowledged messages survive a crash of this process and the loss of a broker, not a power loss of all",
	keepsOnDisk:  "acknowledged messages survive a power loss",
}

// durabilityOf returns what holds for all brokers. If strict, messages that a broker could not keep as its settings say
// are refused.
func durabilityOf(brokers map[string]keeping, strict bool) durability {
	worst := keeping{level: keepsOnDisk + 1}
	if len(brokers) == 0 {
		worst = keeping{}
	}
	copied := len(brokers) > 0
	var reason, idle []string // names of brokers
	for _, name := range slices.Sorted(maps.Keys(brokers)) {
		k := brokers[name]
		if k.level < worst.level {
			worst, reason = k, nil
		}
		if k.level == worst.level && k.setting == worst.setting {
			reason = append(reason, name)
		}
		if k.idle {
			idle = append(idle, name)
		}
		copied = copied && k.copied
	}
	where := strings.Join(reason, ", ")
	switch worst.level {
	case keepsUnknown:
		where = "asking " + where + " for it failed"
	case keepsOnDisk:
		where = worst.setting + " on all brokers"
	default:
		where = worst.setting + " on " + where
	}
	text := survivesAt[worst.level] + " (" + where + ")"
	if copied && worst.level != keepsInGroup {
		text += "; a slave has them too"
	}
	if len(idle) > 0 {
		text += "; no slave is waited for with inSyncReplicas=1 (" + strings.Join(idle, ", ") + ")"
	}
	if !strict && (copied || worst.level == keepsOnDisk) && worst.level != keepsInGroup {
		text += "; with requireSendOk=false also acknowledged: those that a broker could not keep so in time"
	}
	return durability{power: worst.level == keepsOnDisk, text: text}
}

// Accepting returns why no broker takes messages now; nil: one does.
func (c *Cluster) Accepting() error {
	masters := c.Masters()
	for _, b := range masters {
		if !b.HasFailed() && !c.opts.Troubles.has(diskFull, b.Addr()) {
			return nil
		}
	}
	if len(masters) == 0 {
		return errors.New("no broker of RocketMQ is registered at its name servers")
	}
	return errors.New(strings.Join(append([]string{"no broker of RocketMQ takes messages"}, c.opts.Troubles.Lines()...), "; "))
}
