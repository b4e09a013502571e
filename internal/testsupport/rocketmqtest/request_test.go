//go:build long

package rocketmqtest

import (
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	sendMessage  = 10 // RequestCode values
	getMaxOffset = 30

	success            = 0 // ResponseCode values
	systemError        = 1
	serviceUnavailable = 14
	noPermission       = 16

	topic = "rocketmqtest"
)

// send sends a message to a topic that the broker creates automatically, and returns the response.
func send(t *testing.T, b *Broker, sign *ACL) *response {
	t.Helper()
	return sendBody(t, b, []byte("a message"), sign)
}

func sendBody(t *testing.T, b *Broker, body []byte, sign *ACL) *response {
	t.Helper()
	fields := map[string]string{
		"producerGroup": topic, "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": "0",
		"bornTimestamp": "0", "flag": "0", "properties": "", "reconsumeTimes": "0", "batch": "false",
	}
	if sign != nil {
		signRequest(fields, body, sign)
	}
	a, err := b.c.request(t.Context(), b.Addr, sendMessage, fields, body)
	if err != nil {
		t.Fatalf("send to %s: %v", b.Name, err)
	}
	return a
}

func mustSend(t *testing.T, b *Broker, sign *ACL) {
	t.Helper()
	if a := send(t, b, sign); a.Code != success {
		t.Fatalf("send to %s returned code %d: %s", b.Name, a.Code, a.Remark)
	}
}

func expectSendRejected(t *testing.T, b *Broker, sign *ACL, code int) {
	t.Helper()
	if a := send(t, b, sign); a.Code != code {
		t.Errorf("send to %s returned code %d, want %d: %s", b.Name, a.Code, code, a.Remark)
	}
}

// awaitMessageCount waits until the broker has exactly the given number of readable messages. A
// message becomes readable a few milliseconds after it is written.
func awaitMessageCount(t *testing.T, b *Broker, want int64) {
	t.Helper()
	var have int64
	testutil.Eventually(t, fmt.Sprintf("%s holds %d messages", b.Name, want), func() bool {
		a, err := b.c.request(t.Context(), b.Addr, getMaxOffset, map[string]string{"topic": topic, "queueId": "0"}, nil)
		if err != nil || a.Code != success {
			return false
		}
		have, err = strconv.ParseInt(a.Fields["offset"], 10, 64)
		return err == nil && have == want
	}, func() string { return fmt.Sprint("it holds ", have) })
}

func expectNoListener(t *testing.T, addr string) {
	t.Helper()
	if nc, err := net.DialTimeout("tcp", addr, time.Second); err == nil {
		_ = nc.Close()
		t.Fatalf("%s still accepts connections", addr)
	}
}
