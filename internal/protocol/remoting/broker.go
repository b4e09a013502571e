package remoting

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"
)

// BrokerConfig is the broker's configuration, and that of its store. With access control it needs rights of an administrator.
func (c *Client) BrokerConfig(ctx context.Context, addr string) (map[string]string, error) {
	r, err := c.ask(ctx, addr, &command{code: codeBrokerConfig})
	if err != nil {
		return nil, fmt.Errorf("broker config: %w", err)
	}
	conf, err := decodeProperties(r.body)
	if err != nil {
		return nil, fmt.Errorf("broker config of %s: %w", addr, err)
	}
	return conf, nil
}

// decodeProperties reads what MixAll.properties2String writes: a line per property, and no escapes.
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

// BrokerVersion is the version of a broker, as in brokerVersionDesc (V5_4_0); "": it does not say. A broker has its version in each answer, also when it refuses. So it is asked
// something that costs it nothing: where a queue of topic ends.
func (c *Client) BrokerVersion(ctx context.Context, addr, topic string) (string, error) {
	cmd := aboutQueue(codeMaxOffset, topic, 0)
	r, err := c.call(ctx, addr, &cmd)
	if err != nil {
		return "", fmt.Errorf("broker version: %w", err)
	}
	return describeVersion(r.version), nil
}

// describeVersion returns the name of a constant of enum MQVersion.Version. From V4_0_0 on there are ten minor versions of each major one, and ten patches of each of these; each
// has a snapshot before it.
func describeVersion(ordinal int32) string {
	const first, perMajor, perMinor, perPatch = 212, 200, 20, 2
	if ordinal < first {
		return ""
	}
	n := ordinal - first
	return fmt.Sprintf("V%d_%d_%d", 4+n/perMajor, n%perMajor/perMinor, n%perMinor/perPatch)
}

// runtimePatience is how much longer than for another answer a caller waits for BrokerRuntime.
const runtimePatience = 30 * time.Second

// BrokerRuntime is what the broker says of its state: brokerVersionDesc, bootTimestamp and much more. Do not ask often: from 5.0 on a broker goes through the 1.2 million slots of
// its timers for it (TimerWheel.getAllNum), on one of the few threads that also answer for offsets. On a busy machine that takes seconds.
func (c *Client) BrokerRuntime(ctx context.Context, addr string) (map[string]string, error) {
	r, err := c.callPatiently(ctx, addr, &command{code: codeBrokerRuntime}, runtimePatience)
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
