package setup

// aclTemplate takes the name of the first user.
const aclTemplate = `# Written by rocketmqtt init. Whatever no line allows is denied (docs/guides/permissions.md).

# Every user has its own branch. %%u stands for the user name.
pattern readwrite devices/%%u/#

# A bridge reports here whether it is connected, and is refused without this line. %%c stands for
# the client ID, which stays with its user while it has a session (docs/guides/bridges.md).
pattern write $SYS/broker/connection/%%c/state

# A member of a shared subscription group takes messages away from the others, so joining needs
# permission. To admit a worker, add lines like these at the end of this file:
#   user worker
#   topic consume $share/workers/devices/#
pattern deny $share/#

# Only users that may read # can replay past messages. To let each user replay its own branch, add:
#   pattern read $replay/devices/%%u/#

# This user may use and replay all topics, read the broker's statistics, and join any group.
user %s
topic readwrite #
topic read $SYS/#
topic read $share/#
`
