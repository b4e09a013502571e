package console

import (
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

type storagePage struct {
	admin.Storage
	Node nodeChoice
}

func (c *Console) storage(r *http.Request) (page, error) {
	choice := c.chooseNode(r)
	found, err := c.Admin.Cluster().Storage(r.Context(), choice.Selected)
	return &storagePage{found, choice}, err
}

func (p *storagePage) render(isOperator bool) content {
	heading := group(el("h1", "Storage"), p.Node.form("/storage"))
	return content{title: "Storage", menu: "/storage", body: group(heading, el("div#live-storage", live(),
		coverageNotice(p.Coverage),
		el("p.lead", capital(p.Durability), "."),
		logFigures(p.Log),
		when(len(p.Brokers) > 0, el("h2", "RocketMQ brokers"),
			table("table.list", headings("Broker", "Address", "State"), each(p.Brokers, brokerRow)),
			el("p.faint", "Since startup: ", count(p.Refused), " messages refused, ", count(p.Resent), " requests resent.")),
	), p.backup(isOperator))}
}

func logFigures(l *admin.Log) node {
	if l == nil {
		return nil
	}
	deleted := "nothing has been deleted"
	if l.Trimmed {
		deleted = "older records were deleted" + either(l.Kept != 0, ", except "+count(l.Kept)+" pending for sessions", "")
	}
	return group(
		when(l.Full, el("p.banner.ill", either(l.InMemory, "The store has reached maxMemoryStoreBytes", "The disk is full"),
			", so publishes are being refused.")),
		el("dl.numbers",
			figure(either(l.InMemory, "Write time", "Disk wait time"), either(l.Wait != 0, seconds(l.Wait), "–"),
				"on average, until a publish is acknowledged"),
			figure("Log", size(l.Bytes), count(l.Messages), " records"),
			figure("Oldest record", ago(l.Oldest), deleted),
			figure(either(l.InMemory, "Free store memory", "Free disk space"), either(l.IsFreeSpaceKnown(), size(l.DiskFree), "–"),
				size(l.DiskReserve), " reserved"),
			figure("Retained", count(l.Retained), "messages")))
}

func brokerRow(b *admin.Broker) node {
	state := el("span.state.ill", either(b.State == "away", "unavailable", b.State))
	if b.State == "takes messages" {
		state = el("span.state.online", "available")
	}
	return el("tr", cell("Broker", el("b", b.Name)), cell("Address", b.Address), cell("State", state))
}

// backup offers the API's archive, which holds password hashes and payloads.
func (p *storagePage) backup(isOperator bool) node {
	return when(p.Log != nil && !p.Log.InMemory, el("section.card.welcome",
		el("div", el("h2", "Backup"), remedy("p.faint", "An archive of the messages, sessions, users and bans. "+
			"It does not include the configuration. To restore it, see docs/operate/backup.md.")),
		el("div.actions", either(isOperator,
			el("a.button", href(api.Prefix+"/backup"), attr("download", "rocketmqtt-backup.tar"), "Download a backup"),
			faint(operatorsOnly)))))
}
