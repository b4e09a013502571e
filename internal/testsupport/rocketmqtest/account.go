package rocketmqtest

import (
	"context"
	"encoding/json"
	"fmt"
)

const (
	createUser = 3001 // RequestCode.AUTH_CREATE_USER
	createACL  = 3006 // RequestCode.AUTH_CREATE_ACL
	updateACL  = 3007 // RequestCode.AUTH_UPDATE_ACL
)

// CreateAccount creates an account on all brokers. The cluster must run 5.4.0 or newer with
// Options.ACL. The account may perform only the given actions, which are listed by resource, as in
// {"Topic:fleet": {"Pub", "Sub"}, "Group:*": {"Sub"}}.
func (c *Cluster) CreateAccount(account ACL, rights map[string][]string) error {
	err := c.requestAllBrokers(createUser, map[string]string{"username": account.AccessKey}, map[string]any{
		"username": account.AccessKey, "password": account.SecretKey, "userType": "Normal",
	})
	if err != nil {
		return err
	}
	return c.sendRights(createACL, account, rights)
}

// Grant adds rights to an account, as mqadmin updateAcl does.
func (c *Cluster) Grant(account ACL, rights map[string][]string) error {
	return c.sendRights(updateACL, account, rights)
}

func (c *Cluster) sendRights(code int, account ACL, rights map[string][]string) error {
	type entry struct {
		Resource string   `json:"resource"`
		Actions  []string `json:"actions"`
		Decision string   `json:"decision"`
	}
	var entries []entry
	for resource, actions := range rights {
		entries = append(entries, entry{resource, actions, "Allow"})
	}
	subject := "User:" + account.AccessKey
	return c.requestAllBrokers(code, map[string]string{"subject": subject}, map[string]any{
		"subject": subject, "policies": []any{map[string]any{"policyType": "Custom", "entries": entries}},
	})
}

// requestAllBrokers sends a request to every broker.
func (c *Cluster) requestAllBrokers(code int, header map[string]string, what any) error {
	body, err := json.Marshal(what)
	if err != nil {
		return err
	}
	return c.each(func(b *Broker) error {
		fields := map[string]string{}
		for name, value := range header {
			fields[name] = value
		}
		if c.opts.ACL != nil {
			signRequest(fields, body, c.opts.ACL)
		}
		a, err := c.request(context.Background(), b.Addr, code, fields, body)
		if err == nil && a.Code != 0 {
			err = fmt.Errorf("%s returned code %d for request %d: %s", b.Name, a.Code, code, a.Remark)
		}
		return err
	})
}
