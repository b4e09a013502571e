package admin

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/agreement"
)

// maxSummarized limits each list in a log line or a problem. The API has the whole lists.
const maxSummarized = 5

// Comparison is the result of comparing the settings that must agree. It must not be modified.
type Comparison struct {
	Differences []Difference `json:"differences" doc:"The settings that must agree but do not, sorted by key."`
	Omitted     int          `json:"omitted,omitempty" doc:"The number of further differences, if there are too many to list."`
	Coverage    NodeCoverage `json:"coverage" doc:"The nodes whose settings were compared."`
}

// Difference is a setting that must agree, but has several values.
type Difference struct {
	Key     string         `json:"key" doc:"The configuration key."`
	Values  []SettingValue `json:"values" doc:"Its values, beginning with the most common one."`
	Since   time.Time      `json:"since" doc:"When the node that answered first noticed the difference."`
	Overdue bool           `json:"overdue" doc:"It has lasted too long for a rollout, and is reported as a problem."`
}

// SettingValue is the value that some nodes have for a setting.
type SettingValue struct {
	Value string    `json:"value" doc:"The part of the value that is compared, such as a digest of an ACL file's rules. Empty if the key is not set."`
	Nodes []NodeRef `json:"nodes" doc:"The nodes on which it is in effect."`
}

// Comparison returns the latest comparison, or nil on a standalone broker. It asks no other node.
func (c *Cluster) Comparison() *Comparison { return c.comparer.latest.Load() }

// Note says what the comparison leaves out. It is empty if the comparison is complete.
func (c *Comparison) Note() string {
	if c.Omitted == 0 {
		return c.Coverage.Note
	}
	return strings.TrimSpace(fmt.Sprintf("The list omits %s. %s", plural(c.Omitted, "further difference"), c.Coverage.Note))
}

func describeDifference(found agreement.Difference) Difference {
	d := Difference{Key: agreement.KeyName(found.Key), Since: found.Since, Overdue: found.Overdue}
	for _, variant := range found.Variants {
		v := SettingValue{Value: variant.Value}
		for _, n := range variant.Nodes {
			v.Nodes = append(v.Nodes, NodeRef{ID: n.ID, Name: n.Name})
		}
		d.Values = append(d.Values, v)
	}
	return d
}

// Summary returns a text such as "6s on mqtt-0 (ID), mqtt-1 (ID); 20s on mqtt-2 (ID)".
func (d *Difference) Summary() string {
	var parts []string
	for _, v := range d.Values {
		parts = append(parts, v.Text()+" on "+someLabels(v.Nodes))
	}
	return joinSome(parts, "; ")
}

// Text returns the value for display.
func (v *SettingValue) Text() string { return cmp.Or(v.Value, "not set") }

// problems returns one problem for each overdue difference, and one for all that exceed the limit.
func (c *Comparison) problems() (all []health.Problem) {
	if c == nil {
		return nil
	}

	var rest []string
	for _, d := range c.Differences {
		switch {
		case !d.Overdue:
		case len(all) < maxSummarized:
			all = append(all, health.SettingsDiffer.New(d.Key+" differs between the nodes: "+d.Summary()))
		default:
			rest = append(rest, d.Key)
		}
	}
	if len(rest) > 0 {
		all = append(all, health.SettingsDiffer.New("the nodes also differ in "+joinSome(rest, ", ")))
	}
	return all
}

func someLabels(nodes []NodeRef) string {
	all := make([]string, len(nodes))
	for i, n := range nodes {
		all[i] = n.Label()
	}
	return joinSome(all, ", ")
}

func joinSome(parts []string, separator string) string {
	if len(parts) <= maxSummarized {
		return strings.Join(parts, separator)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(parts[:maxSummarized], separator), len(parts)-maxSummarized)
}
