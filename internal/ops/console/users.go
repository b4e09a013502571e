package console

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

const usersPath = "/users"

func (c *Console) handleUsers() {
	c.handle("GET /users", operator.ViewUsers, c.users)
	c.handle("GET /users/set", operator.Provision, c.confirmSetUser)
	c.handle("POST /users/set", operator.Provision, c.setUser)
	c.handle("GET /users/import", operator.Provision, c.askForUsersFile)
	c.register("POST /users/import", c.importUsers)
	c.handle("GET /users/end-old", operator.Provision, c.confirmEndOld)
	c.handle("POST /users/end-old", operator.Provision, c.endOld)
	c.handle("GET /users/delete", operator.Provision, c.confirmDeleteUser)
	c.handle("POST /users/delete", operator.Provision, c.deleteUser)
}

type usersPage struct {
	admin.UserList // without Presences for a role that may not view clients
	Search, After  string
	State          admin.UserState
	Role           operator.Role
}

func (c *Console) users(r *http.Request) (_ page, err error) {
	p := &usersPage{Search: r.FormValue("search"), After: r.FormValue("after"), Role: operator.CallerOf(r.Context()).Role}
	if !p.Role.May(operator.View) {
		p.UserPage, err = c.Admin.StoredUsers(p.Search, p.After, pageRows)
		return p, err
	}
	p.State = admin.UserState(r.FormValue("state"))
	p.UserList, err = c.Admin.Cluster().Users(r.Context(), p.Search, p.After, p.State, pageRows)
	return p, err
}

// setUserPage asks before a user is added, or its password is replaced.
type setUserPage struct {
	Name, Revision string
	Exists         bool
	Deleted        time.Time // when a user of this name was deleted, if it was
	KeepOld        string    // the value of keepOldDurations that is selected at first
}

func (c *Console) confirmSetUser(r *http.Request) (page, error) {
	name := r.FormValue("username")
	if c.Admin.Account(name).Stored == nil { // a pasted name often brings white space along
		name = strings.TrimSpace(name)
	}

	revision := c.Admin.UserRevision(name)
	if err := c.Admin.CheckUsers([]users.Change{{Name: name}}); err != nil {
		return nil, err
	}
	found, err := c.Admin.CountUsersInUse([]string{name})
	return &setUserPage{
		Name: name, Revision: revision, Exists: found.InUse > 0, Deleted: c.Admin.Account(name).Deleted, KeepOld: r.FormValue("keep"),
	}, err
}

// passwordPage shows a generated password.
type passwordPage struct{ admin.UserResult }

// setUser responds with the password instead of a redirect, so that the node need not keep it. A
// reload then posts the form again, which the revision in the form makes harmless.
func (c *Console) setUser(r *http.Request) (page, error) {
	name := r.FormValue("username")
	if r.FormValue("revision") != c.Admin.UserRevision(name) {
		return nil, &admin.Error{
			Kind: admin.Conflict, Title: "nothing was changed",
			Detail: "this form was already submitted, or someone else has changed the user since you opened it.",
			Hint:   "a generated password is shown only once. If you have lost it, rotate the password again.",
		}
	}
	seconds, err := strconv.ParseUint(cmp.Or(r.FormValue("keep"), "0"), 10, 32)
	if err != nil {
		return nil, &admin.Error{Kind: admin.Invalid, Title: "invalid duration", Hint: "choose how long the old password remains valid"}
	}
	change := users.Change{Name: name, Password: r.PostFormValue("password"), KeepOld: time.Duration(seconds) * time.Second}
	set := c.Admin.SetUsers
	if r.FormValue("add") != "" { // another node may know the user already
		set = c.Admin.AddUsers
	}
	results, err := set(r.Context(), []users.Change{change})
	if err != nil {
		return nil, err
	}
	if results[0].Password == "" {
		return nil, &redirect{address(usersPath, "search", name, "note", "user-"+results[0].Result)}
	}
	return &passwordPage{results[0]}, nil
}

type endOldPage struct{ admin.User }

func (c *Console) confirmEndOld(r *http.Request) (page, error) {
	u, err := c.Admin.Cluster().User(r.Context(), r.FormValue("username"))
	return &endOldPage{u}, err
}

func (c *Console) endOld(r *http.Request) (page, error) {
	name := r.FormValue("username")
	if _, err := c.Admin.EndOldPasswords(r.Context(), []string{name}); err != nil {
		return nil, err
	}
	return nil, &redirect{address(usersPath, "search", name, "note", "user-old-ended")}
}

type deleteUserPage struct{ Name string }

func (c *Console) confirmDeleteUser(r *http.Request) (page, error) {
	u, err := c.Admin.Cluster().User(r.Context(), r.FormValue("username"))
	return &deleteUserPage{u.Username}, err
}

func (c *Console) deleteUser(r *http.Request) (page, error) {
	if _, err := c.Admin.DeleteUsers(r.Context(), []string{r.FormValue("username")}); err != nil {
		return nil, err
	}
	return nil, &redirect{address(usersPath, "note", "user-deleted")}
}
