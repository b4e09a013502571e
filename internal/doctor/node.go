package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
)

const sameConfigurationHint = "run doctor with the same --conf, --data-dir and --set as the broker, and from the same directory"

// localNode is what doctor knows about the node that runs with a configuration. Any program could
// answer on an MQTT port, so the evidence comes from the API socket and the metrics port.
type localNode struct {
	cfg              *config.Config
	socket, exporter http.Client

	overview  *admin.Overview // nil if the socket did not answer
	socketErr error
	metrics   map[string]float64 // nil unless a rocketmqtt node answered on the metrics port
	// another program answered on the metrics port
	foreignExporter bool
}

// examineBroker checks the health of the node that runs with cfg, and what answers on its ports. It
// omits the problems that doctor has found by itself. The node has the same problem as a
// certificate file, unless it serves another version of that file.
func examineBroker(ctx context.Context, cfg *config.Config, login endpoint.Credentials, known []health.Problem) []Finding {
	n := findLocalNode(ctx, cfg)
	if o := n.overview; o != nil {
		o.Problems = slices.DeleteFunc(o.Problems, func(p health.Problem) bool { return slices.Contains(known, p) })
	}
	found, ready := n.examineHealth(ctx)
	switch {
	case !ready:
		return found
	case n.isDown():
		return append(found, examineHeldPorts(ctx, cfg)...)
	}
	return slices.Concat(found, examineCluster(n.overview), examineDiscards(n.metrics),
		examineBridges(cfg, n.metrics), n.examineMessage(ctx, login))
}

func newLocalNode(cfg *config.Config) *localNode {
	n := &localNode{cfg: cfg}
	exporter := httpclient.NewDirectTransport(nil)
	socket := httpclient.NewDirectTransport(func(ctx context.Context, _, _ string) (net.Conn, error) {
		if err := node.CheckSocket(cfg); err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, "unix", node.SocketPath(cfg))
	})
	exporter.DisableKeepAlives, socket.DisableKeepAlives = true, true // leave no idle connections
	n.exporter.Transport, n.socket.Transport = exporter, socket
	return n
}

func findLocalNode(ctx context.Context, cfg *config.Config) *localNode {
	n := newLocalNode(cfg)
	var overview admin.Overview
	n.socketErr = n.call(ctx, "/overview", "", &overview)
	if n.socketErr == nil {
		n.overview = &overview
	}
	if cfg.Metrics.Port != config.Off {
		var err error
		n.metrics, err = n.scrape(ctx)
		n.foreignExporter = err == nil && n.metrics == nil
	}
	return n
}

func (n *localNode) isRunning() bool { return n.overview != nil || n.metrics != nil }

// isStuck reports whether the node is running, but cannot collect its statistics.
func (n *localNode) isStuck() bool {
	if n.metrics == nil {
		return errors.Is(n.socketErr, context.DeadlineExceeded)
	}
	return n.metrics[fmt.Sprintf("rocketmqtt_problem{name=%q}", health.NodeStuck.Name)] == 1
}

// isDown reports whether the node is certain not to be running. Without a metrics port, it may be
// running with a socket that doctor cannot reach.
func (n *localNode) isDown() bool { return !n.isRunning() && n.cfg.Metrics.Port != config.Off }

// fetch is exchange for a short text that the node should return immediately.
func fetch(ctx context.Context, client *http.Client, url, body string) (status int, response string, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	const maxBody = 1 << 20
	status, b, err := exchange(ctx, client, url, body, maxBody)
	return status, strings.TrimSpace(string(b)), err
}

// exchange sends a GET request, or a POST request if there is a body, and returns up to limit bytes
// of the response.
func exchange(ctx context.Context, client *http.Client, url, body string, limit int64) (status int, response []byte, err error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	response, err = io.ReadAll(io.LimitReader(resp.Body, limit))
	return resp.StatusCode, response, err
}

// call sends a request to the node's API and decodes the response into out. If the API refuses the
// request, the error is an *api.Fault.
func (n *localNode) call(ctx context.Context, path, body string, out any) error {
	status, response, err := fetch(ctx, &n.socket, "http://localhost"+api.Prefix+path, body)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		fault := &api.Fault{Status: status}
		_ = json.Unmarshal([]byte(response), fault) // the status is enough
		return fault
	}
	return json.Unmarshal([]byte(response), out)
}

func (n *localNode) exporterURL(path string) string {
	return "http://" + net.JoinHostPort(endpoint.Host(n.cfg.Metrics.Address), n.cfg.Metrics.Port.String()) + path
}

func isOurMetrics(text string) bool { return strings.Contains(text, "\nrocketmqtt_build_info{") }

// scrape returns the node's metrics, or nil if the response is not from rocketmqtt.
func (n *localNode) scrape(ctx context.Context) (values map[string]float64, err error) {
	_, response, err := fetch(ctx, &n.exporter, n.exporterURL("/metrics"), "")
	if err != nil || !isOurMetrics(response) {
		return nil, err
	}
	values = map[string]float64{}
	for line := range strings.SplitSeq(response, "\n") {
		name, value, _ := strings.Cut(line, " ")
		values[name], _ = strconv.ParseFloat(value, 64) // comments have no value
	}
	return values, nil
}

// examineHealth reports the node's readiness and its problems. It returns ready == false only if
// the node is stuck, or responds that it is not ready.
func (n *localNode) examineHealth(ctx context.Context) (found []Finding, ready bool) {
	where, problems := node.SocketPath(n.cfg), []health.Problem(nil)
	if n.metrics != nil {
		where = n.exporterURL("/readyz")
	}
	var drain string // what a draining node is doing
	fault, hasAnswered := errors.AsType[*api.Fault](n.socketErr)
	switch {
	case n.overview != nil:
		problems, drain = n.overview.Problems, n.overview.Drain.Text()
	case n.isStuck():
		return []Finding{{
			Level: Broken, Text: "the local broker accepts connections, but does not report its state [" + health.NodeStuck.Name + "]",
			Hint: health.NodeStuck.Hint,
		}}, false
	case n.metrics != nil:
		problems, drain = n.readiness(ctx)
	case hasAnswered && fault.Status == http.StatusServiceUnavailable: // it is starting or stopping
		problems = []health.Problem{{Critical: true, Text: fault.Detail, Hint: fault.Hint}}
	case n.foreignExporter:
		return []Finding{{
			Level: Broken, Text: "the broker is not running, and another program holds exporterPort " + n.cfg.Metrics.Port.String(),
			Hint: "stop that program, or set exporterPort to a free port (Prometheus itself uses 9090)",
		}}, true
	case n.isDown():
		return []Finding{{
			Level: Broken, Text: "no broker responds to the health check at " + n.exporterURL("/readyz"),
			Hint: "start it with rocketmqtt serve and the same configuration; if it is running, " + sameConfigurationHint,
		}}, true
	default:
		return []Finding{n.socketFinding("cannot tell whether the broker is running, because exporterPort is off and")}, true
	}
	ready = len(problems) == 0 || !problems[0].Critical
	if drain != "" {
		found = []Finding{{Text: admin.DrainingText + ", so /readyz fails: " + drain}}
	} else if ready {
		found = []Finding{{Text: "the local broker is ready: " + where}}
	}
	for _, p := range problems {
		found = append(found, findingOf(p))
	}
	if o := n.overview; o != nil && o.Cluster != nil && o.Cluster.Nodes+o.Cluster.Dead > 1 {
		found = append(found, Finding{Text: "only the local node was examined; rocketmqtt status lists the others, with their problems"})
	}
	if ready && n.overview == nil {
		found = append(found, n.socketFinding("refusals, lag and failed reloads were not checked, because"))
	}
	return found, ready
}

// readiness returns the problems that /readyz reveals, which have no names, or the state of a
// drain. It has to parse them, because that endpoint has only its released text format.
func (n *localNode) readiness(ctx context.Context) (all []health.Problem, drain string) {
	status, response, err := fetch(ctx, &n.exporter, n.exporterURL("/readyz"), "")
	if err != nil {
		return []health.Problem{{Critical: true, Text: "the health check failed: " + lastCause(err), Hint: checkLogHint}}, ""
	}
	lines := strings.Split(response, "\n")
	if state, ok := strings.CutPrefix(lines[0], admin.DrainingText+": "); ok {
		return nil, state
	}
	if status != http.StatusOK {
		p := health.ParseLine(lines[0])
		// the RocketMQ findings report the error more concisely
		p.Text, _, _ = strings.Cut(p.Text, " err=")
		p.Critical = true
		return []health.Problem{p}, ""
	}
	for _, line := range lines[1:] {
		all = append(all, health.ParseLine(line))
	}
	return all, ""
}

func findingOf(p health.Problem) Finding {
	f := Finding{Level: Doubtful, Text: p.Text, Hint: p.Hint}
	if p.Critical {
		f.Level, f.Text = Broken, "the local broker is not ready: "+p.Text
	}
	if p.Is(health.CertificateExpired) || p.Is(health.CertificateNotYetValid) {
		f.Level = Broken
	}
	if p.Name != "" {
		f.Text += " [" + p.Name + "]"
	}
	return f
}

// socketFinding completes a sentence with the reason why the API socket did not answer.
func (n *localNode) socketFinding(sentence string) Finding {
	f := Finding{
		Level: Doubtful, Hint: sameConfigurationHint,
		Text: fmt.Sprintf("%s no node answers at %s: %s", sentence, node.SocketPath(n.cfg), lastCause(n.socketErr)),
	}
	if errors.Is(n.socketErr, fs.ErrPermission) {
		f.Hint = "run doctor with sudo, or as the broker's user"
	}
	return f
}

// examineCluster warns if the node cannot ask the other nodes. Only the node can find out whether
// it may write their topic, because doctor writes nothing there. o may be nil.
func examineCluster(o *admin.Overview) []Finding {
	if o == nil || o.Cluster == nil || o.Cluster.Error == "" {
		return nil
	}
	return []Finding{findingOf(health.ParseLine(o.Cluster.Error))}
}

// examineDiscards warns if the node discards most of the messages that it reads from RocketMQ.
func examineDiscards(values map[string]float64) []Finding {
	read, discarded := values["rocketmqtt_rocketmq_read_messages_total"], values["rocketmqtt_rocketmq_discarded_messages_total"]
	const minDiscarded = 10_000 // discarding fewer messages costs too little to warn about
	if discarded < minDiscarded || discarded <= read/2 {
		return nil
	}
	return []Finding{{
		Level: Doubtful,
		Text: fmt.Sprintf("this node discarded %.0f%% of the %.0f messages that it read from RocketMQ since startup",
			100*discarded/read, read),
		Hint: "a node reads every message of each first-level topic that it needs: move commands to their own first-level " +
			"topic (docs/rocketmq/sizing.md)",
	}}
}
