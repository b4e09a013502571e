package cluster

import (
	"fmt"
	"strconv"
	"time"
)

// maxBrokerWait is the longest wait of a replicated broker that Examine accepts. A CONNECT or a QoS
// 2 publish needs several writes in a row, and each of them can wait for this long.
const maxBrokerWait = time.Second

// examineWaits returns a finding for each timeout that lets a lost slave or a slow disk delay all
// writes to a replicated broker.
//
// Other settings only limit how long the delays continue. A controller removes a slave from the
// in-sync set after haMaxTimeSlaveNotCatchup. enableAutoInSyncReplicas works only together with
// enableSlaveActingMaster, and only after the master has noticed the loss.
func examineWaits(name string, conf map[string]string) (found []Finding) {
	if !mayWaitForSlave(conf) {
		return nil
	}
	check := func(key, when, lacking string) {
		ms, _ := strconv.Atoi(conf[key])
		if wait := time.Duration(ms) * time.Millisecond; wait > maxBrokerWait {
			found = append(found, Finding{
				LevelWarning, fmt.Sprintf("broker %s has %s=%d: each write can take %v while %s", name, key, ms, wait, when),
				fmt.Sprintf("set %s=500; a slower write is acknowledged without being %s, unless requireSendOk=true", key, lacking),
			})
		}
	}
	if conf["slaveTimeout"] == "" { // Early 4.9 releases use one timeout for both waits.
		check("syncFlushTimeout", "a slave is lost", "replicated")
		return found
	}
	check("slaveTimeout", "a slave is lost", "replicated")
	if conf["flushDiskType"] == "SYNC_FLUSH" {
		check("syncFlushTimeout", "its disk is slow", "flushed")
	}
	return found
}

// mayWaitForSlave differs from waitsForSlave in that it includes a master that stops waiting once
// it considers the slave out of sync (CommitLog.asyncPutMessage).
func mayWaitForSlave(conf map[string]string) bool {
	replicas, err := strconv.Atoi(conf["inSyncReplicas"])
	switch {
	case conf["enableDLegerCommitLog"] == "true":
		return false
	case conf["enableControllerMode"] == "true":
		return replicas > 1 || conf["allAckInSyncStateSet"] == "true"
	}
	return conf["brokerRole"] == "SYNC_MASTER" && (err != nil || replicas > 1) // 4.9 always waits
}
