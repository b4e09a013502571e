package view

// removeSession deletes a session and all its state, except for its memberships in the groups
// listed in keepGroups.
func (t *Txn) removeSession(client string, keepGroups map[string]bool) error {
	head, err := t.Head(client)
	if err != nil || head == nil {
		return err
	}
	var left []string
	filters := sessionKey(client, partFilter)
	err = t.Each(filters, func(key, _ []byte) error {
		if filter := string(key[len(filters):]); isShared(filter) && !keepGroups[filter] {
			left = append(left, filter)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, filter := range left {
		if err := t.leave(client, filter); err != nil {
			return err
		}
	}
	t.tally.add(client, head, -1)
	if err := t.unindex(client, head); err != nil {
		return err
	}
	t.sessions--
	t.MarkAbsent(client)
	return t.DeleteAll(namePrefix(nil, keySession, client))
}
