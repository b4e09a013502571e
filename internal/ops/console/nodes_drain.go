package console

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/duration"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

const (
	drainPath       = nodesPath + "/drain"
	cancelDrainPath = drainPath + "/cancel"
)

func drainButton(n *admin.Node) node {
	if n.Drain != nil {
		return el("form", postTo(address(cancelDrainPath, "node", n.ID)),
			el("button.quiet", attr("aria-label", "Cancel drain of "+n.Ref().Label()), "Cancel drain"))
	}
	return when(n.State == admin.NodeRunning,
		el("a.button", href(drainPath, "node", n.ID), attr("aria-label", "Drain "+n.Ref().Label()), "Drain…"))
}

func (c *Console) confirmDrain(r *http.Request) (page, error) {
	name := r.FormValue("node")
	for _, n := range c.Admin.Cluster().Selectable() {
		if n.ID == name {
			name = n.Label()
		}
	}
	return ask(r, &question{
		Title: "Move devices off this node?", Name: name, Button: "Drain", Back: nodesPath,
		Text: "The node leaves the load balancer, disconnects its surplus of devices gradually, and then returns. " +
			"A device that reconnects within willGrace causes no will. " +
			"If the node keeps 0 devices, it stays out until you cancel the drain or restart it.",
		Fields: group(textField("Devices to keep", "keep", "", "the cluster's mean", attr("inputmode", "numeric")),
			textField("Period", "over", "", admin.DefaultDrainTime.String())),
	})
}

func (c *Console) drain(r *http.Request) (string, error) {
	var keep *int
	if text := strings.TrimSpace(r.FormValue("keep")); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			return "", &admin.Error{Kind: admin.Invalid, Title: "Invalid number of devices", Hint: "Enter a whole number, or nothing."}
		}
		keep = &n
	}
	over, ok := duration.Parse(cmp.Or(strings.TrimSpace(r.FormValue("over")), admin.DefaultDrainTime.String()))
	if !ok {
		return "", &admin.Error{Kind: admin.Invalid, Title: "Invalid period", Hint: "Enter a duration such as 30s or 10m."}
	}

	result, err := c.Admin.Cluster().Drain(r.Context(), r.FormValue("node"), keep, over)
	return address(nodesPath, "note", either(result.Drain != nil, "draining", "nosurplus")), err
}

func (c *Console) cancelDrain(r *http.Request) (string, error) {
	_, err := c.Admin.Cluster().CancelDrain(r.Context(), r.FormValue("node"))
	return address(nodesPath, "note", "undrained"), err
}
