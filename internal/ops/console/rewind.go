package console

import (
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func rewindLink(kind, name string) node {
	return el("a.button", href("/rewind", "kind", kind, "name", name), "Rewind…")
}

// rewindOf returns the rewind in a request, and the page that shows its recipient.
func rewindOf(r *http.Request, note ...string) (_ *admin.Rewind, back string) {
	rewind := &admin.Rewind{Kind: r.FormValue("kind"), Name: r.FormValue("name"), To: r.FormValue("to")}
	switch rewind.Kind {
	case "session":
		return rewind, address("/client", append(note, "id", rewind.Name)...)
	case "group":
		return rewind, address("/groups", note...)
	}
	return rewind, address("/bridges", note...)
}

func (*Console) confirmRewind(r *http.Request) (page, error) {
	rewind, back := rewindOf(r)
	return ask(r, &question{
		Title: "Rewind to a point in time?", Name: rewind.Name, Button: "Rewind", Back: back,
		Text: "The stored messages from that time on are delivered again, even at QoS 2, and earlier ones that are still pending " +
			"are discarded. Enter a duration such as 90m or 2d, a time such as 2026-12-01T08:00:00Z, beginning, or now." +
			either(rewind.Kind == "session", " If the client is connected, it is disconnected first.", ""),
		Fields: textField("Time", "to", "", "90m", attr("required")),
	})
}

func (c *Console) rewind(r *http.Request) (string, error) {
	rewind, back := rewindOf(r, "note", "rewound")
	_, err := c.Admin.Rewind(r.Context(), rewind)
	return back, err
}
