package cluster

import (
	"fmt"
	"strconv"
	"time"
)

// maxBrokerWait is the longest wait of a replicated broker that Examine accepts. A CONNECT or a QoS
// 2 publish needs several writes in a row, and each of them can wait for this long.
const maxBrokerWait = time.Second

// examineWaits returns a finding if a lost slave would delay all writes to a broker for long.
//
// Other settings only limit how long the delays continue. A controller removes a slave from the
// in-sync set after haMaxTimeSlaveNotCatchup. enableAutoInSyncReplicas works only together with
// enableSlaveActingMaster, and only after the master has noticed the loss.
func examineWaits(name string, conf map[string]string) []Finding {
	key := "slaveTimeout"
	if conf[key] == "" { // Early 4.9 releases use one timeout for the disk and the slave.
		key = "syncFlushTimeout"
	}

	ms, _ := strconv.Atoi(conf[key])
	wait := time.Duration(ms) * time.Millisecond
	if wait <= maxBrokerWait || !mayWaitForSlave(conf) {
		return nil
	}

	return []Finding{{
		Key: "slave-timeout " + name, Level: LevelWarning,
		Text: fmt.Sprintf("broker %s has %s=%d: each write can take %v while a slave is lost", name, key, ms, wait),
		Hint: "set " + key + "=500; a publish that takes longer to replicate is then refused",
	}}
}

// mayWaitForSlave differs from waitsForSlave in that it includes a master that stops waiting once
// it considers the slave out of sync (CommitLog.asyncPutMessage).
func mayWaitForSlave(conf map[string]string) bool {
	replicas, err := strconv.Atoi(conf["inSyncReplicas"])
	switch {
	case conf["enableDLegerCommitLog"] == "true":
		return false
	case conf["enableControllerMode"] == "true":
		return replicas >= masterAndSlave || conf["allAckInSyncStateSet"] == "true"
	}
	// RocketMQ 4.9 lacks the setting, and always waits.
	return conf["brokerRole"] == "SYNC_MASTER" && (err != nil || replicas >= masterAndSlave)
}
