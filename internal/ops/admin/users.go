package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// User is a user that the broker stores. It never includes a password or a hash.
type User struct {
	Username         string     `json:"username" doc:"The MQTT user name."`
	Changed          time.Time  `json:"changed" doc:"When the password was last set."`
	OldPasswordUntil *time.Time `json:"oldPasswordUntil,omitempty" doc:"When the last of the previous passwords expires. Absent if only the current one is valid."`
	ClientID         string     `json:"clientId,omitempty" doc:"The only client ID that the user may use, if an imported password file named one."`
	ShadowedBy       string     `json:"shadowedBy,omitempty" doc:"The password file or setting that has the same name, and takes precedence. If it does so only on some listeners, they follow in parentheses."`
	Overrides        string     `json:"overrides,omitempty" doc:"The password file that has the same name, but has no effect because it comes later in login."`

	OldPasswordClients *OldPasswordClients `json:"oldPasswordClients,omitempty" doc:"Present only for a single user with a valid old password, and only for roles that may view clients."`
}

// UserPage is one page of users.
type UserPage struct {
	Users []User   `json:"users" doc:"The users, ordered by name."`
	Total int      `json:"total" doc:"The number of all users, regardless of search."`
	Next  string   `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
	Notes []string `json:"notes,omitempty" doc:"Remarks, such as that no listener accepts these users."`
}

// UserResult is the outcome of setting one user.
type UserResult struct {
	Username string `json:"username" doc:"The MQTT user name."`
	Result   string `json:"result" enum:"created,replaced,unchanged,exists" doc:"What happened. A user that already had this password is unchanged. exists: POST /users/add has left the user alone."`
	Password string `json:"password,omitempty" doc:"The password, if the broker generated it. It cannot be retrieved again."`

	WasDeleted bool   `json:"wasDeleted,omitempty" doc:"The user had been deleted. If it has its former password again, the device that was locked out can connect."`
	Note       string `json:"note,omitempty" doc:"A warning, such as that the user is lost when the broker stops."`

	ShadowedBy string `json:"shadowedBy,omitempty" doc:"The password file or setting that decides about this name instead, on the listeners in parentheses or else on all."`
	Overrides  string `json:"overrides,omitempty" doc:"The password file that has the same name, but has no effect because it comes later in login."`
}

// DeletedUsers is the outcome of deleting users.
type DeletedUsers struct {
	Deleted  int      `json:"deleted" doc:"The number of users that were deleted."`
	NotFound []string `json:"notFound" doc:"The names that were unknown or already deleted."`
}

func (a *Admin) userOf(u *users.User) User {
	out := User{
		Username: u.Name, Changed: u.Changed.UTC(), ClientID: u.ClientID,
		ShadowedBy: a.opts.ShadowOf(u.Name), Overrides: a.opts.RankOf(u.Name).Overrides,
	}
	if !u.OldUntil.IsZero() {
		out.OldPasswordUntil = new(u.OldUntil.UTC())
	}
	return out
}

// StoredUsers lists the users whose names contain search. All nodes share the list. after is the
// Next field of the previous page, or "" for the first page.
func (a *Admin) StoredUsers(search, after string, limit int) (UserPage, error) {
	page, err := a.emptyUserPage()
	if err != nil {
		return page, err
	}
	found, more := a.opts.Users.Page(search, after, limit)
	for i := range found {
		page.Users = append(page.Users, a.userOf(&found[i]))
		if more {
			page.Next = found[i].Name
		}
	}
	return page, nil
}

func (a *Admin) emptyUserPage() (UserPage, error) {
	if err := a.checkUsersReady(); err != nil {
		return UserPage{}, err
	}
	page := UserPage{Users: []User{}, Total: a.opts.Users.Count()}
	if !a.opts.AcceptsUsers() {
		page.Notes = []string{"No listener accepts stored users: " + acceptUsersRemedy + "."}
	} else {
		page.Notes = a.volatilityNotes("users")
	}
	return page, nil
}

// Account says where the password of a user name is kept.
type Account struct {
	Name      string
	Stored    *User     // nil if the broker stores no such user
	Elsewhere string    // the password file or the setting that decides about the name, if any
	Deleted   time.Time // when a stored user was deleted, if it was
	MaySet    bool      // a password that is set through SetUsers would be accepted
}

// Account describes a user name, which may be unknown.
func (a *Admin) Account(name string) Account {
	out := Account{Name: name}
	if CheckUserName(name) != nil {
		return out
	}
	out.Elsewhere = a.opts.ShadowOf(name)
	out.MaySet = a.opts.Users.Ready() && a.opts.AcceptsUsers() && out.Elsewhere == ""
	switch u, known := a.opts.Users.Find(name); {
	case known && u.Revoked:
		out.Deleted = u.Changed
	case known:
		out.Stored = new(a.userOf(&u))
	}
	return out
}

// storedUser returns one user.
func (a *Admin) storedUser(name string) (User, error) {
	if err := a.checkUsersReady(); err != nil {
		return User{}, err
	}
	u, known := a.opts.Users.Find(name)
	if !known || u.Revoked {
		return User{}, a.userNotFound(name)
	}
	return a.userOf(&u), nil
}

// userNotFound returns the error for a name that is unknown or deleted.
func (a *Admin) userNotFound(name string) error {
	e := &Error{Kind: NotFound, Title: "user not found", Detail: quoteUser(name), Hint: "GET /api/v1/users lists all users"}
	if where := a.opts.ShadowOf(name); where != "" {
		e.Detail += " is defined only by " + where
	} else if u, _ := a.opts.Users.Find(name); u.Revoked {
		e.Detail += " was deleted at " + u.Changed.Format(timeFormat)
	} else if strings.Contains(name, " ") {
		e.Hint += "; in a URL, write a plus sign as %2B"
	}
	return e
}

// UserRevision returns a text that changes whenever the user is set or deleted.
func (a *Admin) UserRevision(name string) string {
	u, _ := a.opts.Users.Find(name)
	return fmt.Sprintf("%d-%t", u.Changed.UnixMicro(), u.Revoked)
}

// CheckUsers returns the error that SetUsers would return because of the changes themselves or the
// configuration.
func (a *Admin) CheckUsers(changes []users.Change) error {
	if err := a.checkUsersAccepted(); err != nil {
		return err
	}
	seen := make(map[string]int, len(changes))
	for i := range changes {
		c := &changes[i]
		err := c.Validate()
		if first, repeated := seen[c.Name]; repeated {
			err = fmt.Errorf("item %d has the same name", first+1)
		}
		seen[c.Name] = i
		if err != nil {
			return invalidUser(nameItem(c.Name, i, len(changes)), err)
		}
		if err := a.checkPrecedence(c, nameItem(c.Name, i, len(changes))); err != nil {
			return err
		}
	}
	return nil
}

// SetUsers creates users or replaces their passwords. If one change is invalid, none is applied.
// Hashing a batch of chosen passwords can take minutes.
func (a *Admin) SetUsers(ctx context.Context, changes []users.Change) ([]UserResult, error) {
	results, err := a.setUsers(ctx, changes)
	a.audit(ctx, "set user", aboutChanges(changes, results), err)
	return results, err
}

// AddUsers is like SetUsers, but leaves alone the names that are in use. That includes the users of
// a password file, whose devices a stored user could lock out.
func (a *Admin) AddUsers(ctx context.Context, changes []users.Change) ([]UserResult, error) {
	for i := range changes {
		changes[i].UnlessExists = true
	}
	results, err := a.setUsers(ctx, changes)
	a.audit(ctx, "add user", aboutChanges(changes, results), err)
	return results, err
}

// aboutChanges names the users that were changed or, after an error, all that were requested.
func aboutChanges(changes []users.Change, results []UserResult) auditSubject {
	var changed, unchanged, wasDeleted []string
	for i, c := range changes {
		if results != nil && results[i].isUnchanged() {
			unchanged = append(unchanged, c.Name)
			continue
		}
		changed = append(changed, c.Name)
		if results != nil && results[i].WasDeleted {
			wasDeleted = append(wasDeleted, c.Name)
		}
	}
	return aboutAffectedUsers(changed, unchanged, "unchanged").withUsers("wasDeleted", wasDeleted)
}

func (r *UserResult) isUnchanged() bool {
	return r.Result == string(users.Exists) || r.Result == string(users.Unchanged)
}

// aboutKnownUsers names the users of a request, and lists the unknown ones apart.
func aboutKnownUsers(names, notFound []string) auditSubject {
	isUnknown := make(map[string]bool, len(notFound))
	for _, name := range notFound {
		isUnknown[name] = true
	}
	known := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return isUnknown[name] })
	return aboutAffectedUsers(known, notFound, "notFound")
}

// aboutAffectedUsers names the users that an action has affected, and lists the others in a remark.
// A request for a single user keeps that name as its text, but stays out of the user's history.
func aboutAffectedUsers(affected, others []string, remark string) auditSubject {
	if len(affected) == 0 && len(others) == 1 {
		return about(SummarizeUsers(others)).withUsers(remark, others)
	}
	return aboutUsers(affected...).withUsers(remark, others)
}

func (a *Admin) setUsers(ctx context.Context, changes []users.Change) ([]UserResult, error) {
	if err := a.CheckUsers(changes); err != nil {
		return nil, err
	}
	out := make([]UserResult, len(changes))
	var stored []users.Change
	for i, c := range changes {
		if c.UnlessExists && a.isDefinedElsewhere(c.Name) {
			out[i].Result = string(users.Exists)
		} else {
			stored = append(stored, c)
		}
	}
	results, err := a.opts.Users.Set(ctx, stored)
	if err != nil {
		return nil, usersError(err)
	}

	note := strings.Join(a.volatilityNotes("users"), " ")
	for i, c := range changes {
		r := &out[i]
		if r.Result == "" {
			r.Result, r.Password, r.WasDeleted = string(results[0].Outcome), results[0].Password, results[0].WasDeleted
			r.Overrides, r.Note = a.opts.RankOf(c.Name).Overrides, note
			results = results[1:]
		}
		r.Username, r.ShadowedBy = c.Name, a.opts.ShadowOf(c.Name)
	}
	return out, nil
}

// DeleteUsers deletes users, and disconnects their clients. It returns an error if one of the names
// can still connect afterward, or if none of the users exists.
func (a *Admin) DeleteUsers(ctx context.Context, names []string) (DeletedUsers, error) {
	out, err := a.deleteUsers(ctx, names)
	if err == nil && out.Deleted == 0 && len(names) > 0 {
		err = a.userNotFound(names[0])
	}
	a.audit(ctx, "delete user", aboutKnownUsers(names, out.NotFound), err)
	return out, err
}

// DeleteUsersIfPresent is like DeleteUsers, but also succeeds if none of the users exists.
func (a *Admin) DeleteUsersIfPresent(ctx context.Context, names []string) (DeletedUsers, error) {
	out, err := a.deleteUsers(ctx, names)
	a.audit(ctx, "delete user", aboutKnownUsers(names, out.NotFound), err)
	return out, err
}

func (a *Admin) deleteUsers(ctx context.Context, names []string) (DeletedUsers, error) {
	out := DeletedUsers{NotFound: []string{}}
	distinct, err := distinctUserNames(names)
	if err != nil {
		return out, err
	}
	found, err := a.opts.Users.Delete(ctx, distinct)
	if err != nil {
		return out, usersError(err)
	}
	var shadowed []string
	for i, name := range distinct {
		if found[i] {
			out.Deleted++
		} else {
			out.NotFound = append(out.NotFound, name)
		}
		if a.opts.ShadowOf(name) != "" {
			shadowed = append(shadowed, name)
		}
	}
	if len(shadowed) > 0 {
		return out, &Error{
			Kind: Conflict, Title: "a user can still connect",
			Detail: fmt.Sprintf("deleted %s, but %s still admits %s",
				termtext.Plural(out.Deleted, "stored user"), a.opts.ShadowOf(shadowed[0]), SummarizeUsers(shadowed)),
			Hint: "remove the name from there on every node, as with rocketmqtt passwd --delete FILE USER, or ban the user",
		}
	}
	return out, nil
}

// distinctUserNames checks the names of a request, and removes repetitions.
func distinctUserNames(names []string) (distinct []string, _ error) {
	seen := make(map[string]bool, len(names))
	for i, name := range names {
		if err := CheckUserName(name); err != nil {
			return nil, invalidUser(nameItem(name, i, len(names)), err)
		}
		if !seen[name] {
			seen[name], distinct = true, append(distinct, name)
		}
	}
	return distinct, nil
}

// CheckUserName returns an error if no user can have this name.
func CheckUserName(name string) error { return (&users.Change{Name: name}).Validate() }

// quoteUser hides an invalid name, which is often a whole line of a file that includes a password.
func quoteUser(name string) string {
	if CheckUserName(name) != nil {
		return "an invalid name"
	}
	return strconv.Quote(name)
}

// nameItem identifies the item with index i in a request.
func nameItem(name string, i, count int) string {
	if count == 1 {
		return quoteUser(name)
	}
	return fmt.Sprintf("item %d (%s)", i+1, quoteUser(name))
}

// SummarizeUsers names as many users as fit into a line of the audit log, and counts the others.
func SummarizeUsers(names []string) string {
	if len(names) == 1 && CheckUserName(names[0]) == nil {
		return names[0]
	}
	const enoughBytes = 700
	text, separator := termtext.Plural(len(names), "user"), ": "
	for i, name := range names {
		if len(text) > enoughBytes {
			return text + " and " + termtext.Thousands(len(names)-i) + " more"
		}
		text, separator = text+separator+quoteUser(name), ", "
	}
	return text
}

const (
	acceptUsersRemedy = "add users to the login setting, as in login=users or login=file,users, and restart the node"
	readUsersRemedy   = "try again when the node can read and write the users in RocketMQ; see rocketmqtt status"
)

// checkUsersAccepted keeps an operator from handing out passwords that no listener checks.
func (a *Admin) checkUsersAccepted() error {
	if a.opts.AcceptsUsers() {
		return nil
	}
	return &Error{Kind: Conflict, Title: "no listener accepts stored users", Hint: acceptUsersRemedy}
}

func (a *Admin) checkUsersReady() error {
	if a.opts.Users.Ready() {
		return nil
	}
	return &Error{
		Kind: Unavailable, Title: "the list of users is unavailable", Detail: "this node has not read it yet", Hint: readUsersRemedy,
	}
}

func invalidUser(item string, err error) error {
	return invalidUsers(item + ": " + users.Detail(err))
}

func invalidUsers(detail string) error {
	return &Error{Kind: Invalid, Title: "invalid user", Detail: detail, Hint: "nothing was changed; correct the request"}
}

// usersError converts an error of package users to an Error. It returns nil for nil.
func usersError(err error) error {
	problem := func(kind Kind, title, hint string) error {
		return &Error{Kind: kind, Title: title, Detail: err.Error(), Hint: hint}
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, users.ErrInvalid):
		return invalidUsers(users.Detail(err))
	case errors.Is(err, users.ErrFull):
		return problem(Conflict, "too many users",
			"below a million users, raise memoryLimit; for more, use tokens, certificates or httpLoginUrl")
	case errors.Is(err, users.ErrTooManyPasswords):
		return problem(Conflict, "too many old passwords",
			"wait until one expires, or end them with rocketmqtt users end-old USER, which disconnects the clients that use them")
	case errors.Is(err, users.ErrOldNodes):
		return problem(Conflict, "a node of an older version is running", "upgrade all nodes first; until then, a ban locks a user out")
	case errors.Is(err, users.ErrNotShared):
		return problem(Unavailable, "the change has only been applied on this node so far",
			"the change is saved, and will reach the other nodes when RocketMQ is available again")
	case errors.Is(err, users.ErrNotCurrent):
		return problem(Unavailable, "the list of users may be out of date",
			"nothing was changed; try again when all brokers are available, or delete a user whose password has leaked")
	case errors.Is(err, users.ErrUnavailable):
		return problem(Unavailable, "the list of users is unavailable", "the change may or may not have been applied; "+readUsersRemedy)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return problem(Unavailable, "the request was interrupted", "repeat it with a longer timeout, or with fewer users")
	}
	return problem(Unavailable, "the change could not be saved", "check the disk that holds dataDir, and repeat the request")
}
