package remoting

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"time"
)

// secretSetting matches the names of the broker settings that can hold credentials, such as
// initAuthenticationUser, innerClientAuthenticationCredentials and metricsGrpcExporterHeader.
var secretSetting = regexp.MustCompile(`(?i)authentication|credential|password|secret|exporterHeader|proxyConfig`)

// BrokerConfig returns the configuration of a broker and of its message store. The broker includes
// the passwords of its super users, which are removed here so that no caller can reveal them. Since
// 5.5.1, access control requires Get on the cluster, as it does for BrokerRuntime and
// GroupsWithOffsets.
func (c *Client) BrokerConfig(ctx context.Context, addr string) (map[string]string, error) {
	r, err := c.invoke(ctx, addr, &command{code: codeBrokerConfig})
	if err != nil {
		return nil, fmt.Errorf("broker config: %w", err)
	}
	conf, err := decodeProperties(r.body)
	if err != nil {
		return nil, fmt.Errorf("broker config of %s: %w", addr, err)
	}
	maps.DeleteFunc(conf, func(name, _ string) bool { return secretSetting.MatchString(name) })
	return conf, nil
}

// decodeProperties parses the output of MixAll.properties2String, which has one property per line
// and no escaping.
func decodeProperties(text []byte) (map[string]string, error) {
	out := make(map[string]string)
	lines := bufio.NewScanner(bytes.NewReader(text))
	lines.Buffer(nil, max(len(text)+1, bufio.MaxScanTokenSize))
	for lines.Scan() {
		if key, value, ok := strings.Cut(lines.Text(), "="); ok {
			out[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return out, lines.Err()
}

// BrokerVersion returns the version of a broker in the format of brokerVersionDesc, such as V5_4_0,
// or "" if the broker does not report one. Every response contains the version, even an error
// response, so BrokerVersion sends a cheap request: it asks for the max offset of a queue of topic.
func (c *Client) BrokerVersion(ctx context.Context, addr, topic string) (string, error) {
	cmd := queueCommand(codeMaxOffset, topic, 0)
	r, err := c.call(ctx, addr, &cmd)
	if err != nil {
		return "", fmt.Errorf("broker version: %w", err)
	}
	return describeVersion(r.version), nil
}

// describeVersion returns the name of the MQVersion.Version constant with the given ordinal.
// Starting at V4_0_0, that enum has ten minor versions per major version and ten patch versions per
// minor version, and each version is preceded by its snapshot.
func describeVersion(ordinal int32) string {
	const first, perMajor, perMinor, perPatch = 212, 200, 20, 2
	if ordinal < first {
		return ""
	}
	n := ordinal - first
	return fmt.Sprintf("V%d_%d_%d", 4+n/perMajor, n%perMajor/perMinor, n%perMinor/perPatch)
}

// runtimeExtraTimeout is added to the request timeout for BrokerRuntime.
const runtimeExtraTimeout = 30 * time.Second

// BrokerRuntime returns the runtime information of a broker, such as brokerVersionDesc and
// bootTimestamp. Do not call it often. Since 5.0, a broker scans the 1.2 million slots of its timer
// wheel for this request (TimerWheel.getAllNum), on one of the few threads that also serve offset
// requests. On a busy machine, that takes seconds.
func (c *Client) BrokerRuntime(ctx context.Context, addr string) (map[string]string, error) {
	r, err := c.callWithExtraTimeout(ctx, addr, &command{code: codeBrokerRuntime}, runtimeExtraTimeout)
	if err == nil {
		err = r.err()
	}
	if err != nil {
		return nil, fmt.Errorf("broker runtime info: %w", err)
	}
	table, err := decodeTable(r.body)
	if err != nil {
		return nil, fmt.Errorf("broker runtime info of %s: %w", addr, err)
	}
	return table, nil
}
