package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// Problem is a condition that needs an operator's attention.
type Problem = health.Problem

// The values of Overview.Health.
const (
	HealthOK       = "well"
	HealthWarning  = "look"
	HealthCritical = "ill"
)

// Problems returns the same list as Overview, for a caller that has just taken a snapshot.
func (a *Admin) Problems(s *metrics.Snapshot) []Problem {
	return a.problems(&sample{at: time.Now(), s: s})
}

// problems returns the node's current problems, the critical one first.
func (a *Admin) problems(now *sample) []Problem {
	h := a.opts.History
	measured := metrics.Active(now.s, h.hourAgo())
	if before := h.sampleBefore(now.at, time.Minute); now.s != nil && before.s != nil {
		measured = append(measured, dropProblems(now, &before)...)
	}

	notReady := a.opts.Ready()
	all := a.opts.Problems.Report(notReady, measured)
	if now.s != nil {
		nameHolders(all, &now.s.Holders, notReady)
	}
	return all
}

// nameHolders adds the largest holder and its remedy to each problem about a full resource. The
// sources leave them out, because /readyz shows their texts to anyone.
func nameHolders(all []Problem, holders *metrics.Holders, notReady error) {
	byProblem := map[string]fair.Holder{
		health.NotAcceptingClients.Name:  fair.HolderIn(notReady),
		health.ConnectionsNearLimit.Name: holders.Connections,
		health.MemoryShort.Name:          holders.Memory,
		health.DiskNearlyFull.Name:       holders.Disk,
	}
	for i := range all {
		holder := byProblem[all[i].Name]
		if clause := holder.Clause(); clause != "" {
			all[i].Text = strings.TrimSuffix(all[i].Text, ".") + clause
		}
		all[i] = all[i].WithHint(holder.Remedy)
	}
}

// addProblemSources reports the problems that follow from the clients' events and waiting messages.
func (a *Admin) addProblemSources() {
	h := a.opts.History
	for _, find := range []func(time.Time) []Problem{
		h.refused.problems, h.flapping.problems, h.churn.problems, a.waitProblems, a.suspendedMembers,
	} {
		a.opts.Problems.AddSource(health.Clients, func() []Problem { return find(time.Now()) })
	}
}

// suspendedMembers reports the stored members of groups that they may not join.
func (a *Admin) suspendedMembers(time.Time) []Problem {
	s := a.opts.Sessions.SuspendedMembers()
	if s == nil {
		return nil
	}
	text := fmt.Sprintf("client %q is a stored member of the group %q, but may not join it%s; it gets no messages, "+
		"and the group keeps its backlog", truncate(s.Client), truncate(s.Group), andOthers(s.Count, "member"))
	p := health.SubscriptionsRefused.New(text).WithHint(s.Remedy + ", or run rocketmqtt sessions delete " + shellQuote(truncate(s.Client)))
	p.Subject = health.Subject{Kind: health.ClientSubject, Name: truncate(s.Client), User: truncate(s.User), Topic: truncate(s.Group)}
	return []Problem{p}
}

// healthOf summarizes a result of Admin.problems.
func healthOf(all []Problem) string {
	switch {
	case len(all) == 0:
		return HealthOK
	case all[0].Critical:
		return HealthCritical
	}
	return HealthWarning
}

func seconds(d time.Duration) string {
	return fmt.Sprintf("%d s", max(d.Round(time.Second)/time.Second, 1))
}

// plural formats a count with its noun.
func plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// andOthers returns the suffix for a problem that names one of n subjects.
func andOthers(n int, noun string) string {
	if n <= 1 {
		return ""
	}
	return fmt.Sprintf(" (and %s)", plural(n-1, "other "+noun))
}
