package console

import (
	"io"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
)

// usersFilePage asks for a file of users.
type usersFilePage struct{}

func (*Console) askForUsersFile(*http.Request) (page, error) { return usersFilePage{}, nil }

func (usersFilePage) render(bool) content {
	return content{title: "Import users", menu: usersPath, body: el("form.health.look.question",
		postTo("/users/import"), attr("enctype", "multipart/form-data"),
		el("h1", "Import users from a file?"),
		el("p", "Existing users get the password in the file, and deleted users stay deleted. "+
			"Nothing changes unless the whole file is valid."),
		remedy("p.faint", "It can be a password file of mosquitto, its dynamic-security.json, or CSV or JSON from EMQX or a database. "+
			"CSV needs a header such as username,password. See docs/guides/provisioning.md."),
		el("div.bar", el("label", "File ", el("input", attr("type", "file"), attr("name", "file"), attr("required")))),
		el("div.confirm", el("a.button", href(usersPath), "Go back"), el("button", "Import")),
	)}
}

// importUsers streams the file to the import, because it can be far larger than any other form.
func (c *Console) importUsers(w http.ResponseWriter, r *http.Request) {
	if !c.allow(w, r, operator.Provision) {
		return
	}
	api.AllowUpload(w, r)
	api.AllowSlowAction(w)

	report, err := c.importUpload(r)
	// A browser cannot read the response until it has sent the whole file.
	_, _ = io.CopyN(io.Discard, r.Body, transfer.MaxUsersFile)
	if err != nil {
		c.fail(w, r, err)
		return
	}
	c.show(w, r, http.StatusOK, (*importedPage)(report))
}

func (c *Console) importUpload(r *http.Request) (*transfer.UsersReport, error) {
	var file io.Reader
	form, err := r.MultipartReader()
	if err == nil {
		file, err = form.NextPart()
	}
	if err != nil {
		return nil, &admin.Error{Kind: admin.Invalid, Title: "the form has no file", Hint: "go back, and choose a file"}
	}

	return c.Admin.ImportUsers(r.Context(), file, func(transfer.UsersReport) error {
		if !api.StillValid(r.Context()) {
			return api.ErrLoginRevoked
		}
		return nil
	})
}

type importedPage transfer.UsersReport

func (p *importedPage) render(bool) content {
	title := "Imported " + termtext.Plural(p.Total-p.Revoked.Count, "user")
	return content{title: title, menu: usersPath, body: el("section.health.question",
		el("h1", title),
		el("p", count(p.Created), " created, ", count(p.Replaced), " replaced, ", count(p.Unchanged), " unchanged."),
		each(p.Lines(), func(line *string) node { return remedy("p.banner.look", *line) }),
		el("div.confirm", el("a.button", href(usersPath), "Back to the users")),
	)}
}
