from simswarm import lab


class Member(lab.Process):
    def main(self):
        from pysyncobj import SyncObj, SyncObjConf, replicated

        class Store(SyncObj):
            def __init__(self, *args):
                super().__init__(*args)
                self.values = {}

            @replicated  # reads go through the log, too: a local read may be stale
            def execute(self, op, key, value):
                if op == "write":
                    self.values[key] = value
                elif op == "append":
                    self.values[key] = self.values.get(key, "") + value
                return self.values.get(key)

        conf = SyncObjConf(
            journalFile=f"{self.folder}/journal",
            fullDumpFile=f"{self.folder}/snapshot",
            logCompactionMinEntries=30,  # a run never reaches the default of 5,000
            useFork=False,
        )
        self.store = Store(self.address(4321), self.peers(4321), conf)

    def serve(self, command):
        return self.store.execute(command.op, command.key, command.input, sync=True)


class MemberWithView(Member):
    def view(self):
        store, log = self.store, self.store._SyncObj__raftLog[:]
        entries = [(term, command) for command, _, term in log]
        term, committed = store._SyncObj__raftCurrentTerm, store._SyncObj__raftCommitIndex
        return lab.View(term, store._isLeader(), entries, committed, first=log[0][1])
