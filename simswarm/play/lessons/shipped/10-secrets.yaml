title: "Secrets: delivering a password"
question: How does a password reach a container, and how do you change it?
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
steps:
  - text: Store a password in the swarm, as the secret `password-1`.
    node: node1
    command: echo opensesame | docker secret create password-1 -
    layer: trust
    done_when:
      ran: docker secret create .*password-1
    explanation: >-
      The managers keep the secret in their encrypted Raft log, as the card of `node1` shows. No
      worker has it yet.

  - text: "You are the swarm's administrator. Predict: will `inspect` show you the password?"
    node: node1
    command: docker secret inspect password-1
    layer: trust
    done_when:
      ran: docker secret inspect
      output: password-1
    explanation: The API returns a secret's name and dates, but never its content.

  - text: >-
      Create a database on `node2`, and give it the secret under the file name `password`. Predict:
      which cards will show the secret?
    node: node1
    command: >-
      docker service create --name db --constraint node.hostname==node2 --secret
      source=password-1,target=password postgres
    layer: trust
    done_when:
      cluster: >-
        services.db.secrets.password == 'password-1' && services.db.running == 1 &&
        tasks['db.1'].node == 'node2'
    explanation: >-
      The leader sent the secret to `node2` together with the task, over mutual TLS. `node3` runs no
      such task, so it received nothing.

  - text: Read the password from inside the container.
    node: node2
    command: docker exec $(docker ps -q --filter name=db) cat /run/secrets/password
    layer: trust
    done_when:
      ran: cat /run/secrets/password($|[^-\w])
    explanation: >-
      The secret is a file in memory. It is in neither the image nor the environment, and the worker
      doesn't write it to disk. But whoever controls Docker on this node can read it, as you just
      did.

  - text: "It is time to change the password. Predict: can you remove the old secret first?"
    node: node1
    command: docker secret rm password-1
    layer: trust
    done_when:
      ran: docker secret (rm|remove)
      status: failure
      output: in use
    explanation: >-
      A secret can't be removed while a service uses it, and its content can never be changed.

  - text: Create a second secret instead.
    node: node1
    command: echo swordfish | docker secret create password-2 -
    layer: trust
    done_when:
      ran: docker secret create .*password-2

  - text: "Swap the secrets, and keep the file name. Predict: will the container keep running?"
    node: node1
    command: >-
      docker service update --secret-rm password-1 --secret-add source=password-2,target=password db
      && docker service ps db
    layer: trust
    done_when:
      cluster: >-
        services.db.secrets.password == 'password-2' &&
        services.db.secrets.all(file, services.db.secrets[file] != 'password-1') &&
        services.db.update_state == 'completed'
    explanation: >-
      A task never changes, so Swarm replaced it. `node2` dropped the old secret with the old task.

  - text: Read the password in the new container.
    node: node2
    command: docker exec $(docker ps -q --filter name=db) cat /run/secrets/password
    layer: trust
    done_when:
      ran: cat /run/secrets/password($|[^-\w])
    explanation: >-
      The path is the same, so the application needs no change. You can now remove `password-1`.
conclusion: >-
  Managers store secrets in their encrypted Raft log. A worker has a secret only while it runs a
  task that uses the secret. To rotate a password, create a second secret and update the service.
