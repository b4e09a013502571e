package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// DefaultRetention is the default value of a broker's fileReservedTime.
const DefaultRetention = 72 * time.Hour

const retentionHint = "a client that stays offline for longer keeps its session but loses its older messages; " +
	"raise fileReservedTime on the brokers, or lower maxSessionExpiry"

// RetentionOf returns the fileReservedTime from a broker's settings, which may be nil. If the
// setting is missing, it returns DefaultRetention and false.
func RetentionOf(conf map[string]string) (retention time.Duration, known bool) {
	if hours, err := strconv.Atoi(conf["fileReservedTime"]); err == nil && hours > 0 {
		return time.Duration(hours) * time.Hour, true
	}
	return DefaultRetention, false
}

// examineRetention returns a finding if a session can outlive its messages on a broker with the
// settings conf. A negative sessionExpiry means that sessions never expire.
func examineRetention(broker string, conf map[string]string, sessionExpiry time.Duration) []Finding {
	retention, known := RetentionOf(conf)
	if sessionExpiry >= 0 && sessionExpiry <= retention {
		return nil
	}

	setting := fmt.Sprintf("fileReservedTime=%.0f hours", retention.Hours())
	if !known {
		setting = "its fileReservedTime could not be read, and the default is 72 hours"
	}
	expiry := "never expire"
	if sessionExpiry > 0 {
		const precision = time.Hour / 10 // for one decimal place
		expiry = fmt.Sprintf("expire after %g hours", sessionExpiry.Round(precision).Hours())
	}

	text := fmt.Sprintf("sessions can outlive their messages on %s: %s, but sessions %s", broker, setting, expiry)
	return []Finding{{Key: "retention " + broker, Level: LevelWarning, Text: text, Hint: retentionHint}}
}

// ExamineRetention returns a finding for each broker on which sessions can outlive their messages.
// If RocketMQ cannot be queried, it assumes the default retention.
func ExamineRetention(ctx context.Context, client *remoting.Client, sessionExpiry time.Duration) (found []Finding) {
	info, err := client.ClusterInfo(ctx)
	if err != nil || len(info.Brokers) == 0 {
		return examineRetention("RocketMQ", nil, sessionExpiry)
	}
	for _, name := range slices.Sorted(maps.Keys(info.Brokers)) {
		// conf is nil if the request fails.
		conf, _ := client.BrokerConfig(ctx, info.Brokers[name].Addrs[masterID])
		found = append(found, examineRetention("broker "+name, conf, sessionExpiry)...)
	}
	return found
}

// warnAboutRetention logs a warning if sessions can outlive their messages on a broker, and repeats
// it when the broker's retention changes. Only CheckDurability calls it.
func (c *Cluster) warnAboutRetention(broker string, conf map[string]string) {
	retention, _ := RetentionOf(conf)
	if c.retention[broker] == retention {
		return
	}
	c.retention[broker] = retention
	for _, f := range examineRetention("broker "+broker, conf, c.opts.SessionExpiry) {
		c.Log.Warn("sessions can outlive their messages", "detail", f.Text, "hint", f.Hint)
	}
}
