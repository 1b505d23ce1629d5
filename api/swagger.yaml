info:
  title: kvorum
  version: 0.18.0-dev
  description: A key-value store replicated with Raft. Every node accepts every request, and reads are
    linearizable by default.
  license:
    name: Apache 2.0
    identifier: Apache-2.0
openapi: 3.1.0
servers:
- url: ..
  description: The node that serves this document.
paths:
  /key/{key}:
    get:
      tags:
      - keys
      summary: Read a key
      description: 'If `Accept` excludes JSON, for example `application/octet-stream`, the response is
        the raw value with the media type it was stored with. With `Prefer: respond-async`, fetch the
        value from `/command/{requestId}` on the same node.'
      operationId: getKey
      parameters:
      - name: key
        in: path
        required: true
        description: 'Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding.
          It may contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.'
        example: colour
        schema:
          type: string
          minLength: 1
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: revision
        in: query
        required: false
        description: Read as of this revision. A node that has not reached it yet waits for it.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: If-None-Match
        in: header
        required: false
        description: Return 304 if the key still has this ETag.
        schema:
          type: string
      - name: Prefer
        in: header
        required: false
        description: '`respond-async` (RFC 7240) returns 202 at once. Look up the outcome at `/command/{requestId}`.'
        schema:
          type: string
      responses:
        '200':
          description: The value of a key and its revisions.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReadAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                value:
                  colour: green
                revision: 42
                createRevision: 7
                modRevision: 42
                version: 3
            '*/*':
              schema: {}
              example: text
          headers:
            ETag:
              description: The `modRevision` in quotes, for If-Match and If-None-Match. Raw values add
                `-bytes`.
              schema:
                type: string
              example: '"42"'
            Kvorum-Create-Revision:
              description: 'Raw values: the revision that created the key.'
              schema:
                type: integer
                format: int64
              example: 7
            Kvorum-Mod-Revision:
              description: 'Raw values: the revision of the last write.'
              schema:
                type: integer
                format: int64
              example: 42
            Kvorum-Revision:
              description: 'Raw values: the revision of the store.'
              schema:
                type: integer
                format: int64
              example: 42
            Kvorum-Version:
              description: 'Raw values: the number of writes since creation.'
              schema:
                type: integer
                format: int64
              example: 3
        '202':
          $ref: '#/components/responses/Accepted'
        '304':
          $ref: '#/components/responses/NotModified'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/KeyNotFound'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - keys
      summary: Set a key to JSON or to raw bytes
      description: A JSON body, including a `+json` type, is handled as in POST. A body of any other type
        is stored as it is, except that forms are rejected. To store bytes with a `+json` type, use `valueBase64`
        and `contentType`.
      operationId: putKeyAgain
      parameters:
      - name: key
        in: path
        required: true
        description: 'Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding.
          It may contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.'
        example: colour
        schema:
          type: string
          minLength: 1
      - name: lease
        in: query
        required: false
        description: 'For raw values: the lease to attach the key to.'
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: ttlSeconds
        in: query
        required: false
        description: 'For raw values: delete the key after this many seconds, unless it is written again.
          Cannot be combined with `lease`.'
        schema:
          type: number
          maximum: 31536000
          minimum: 1
          format: double
      - name: previous
        in: query
        required: false
        description: Include each key as it was before the change.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      - name: If-Match
        in: header
        required: false
        description: Write only if the key has this ETag (its `modRevision`, as in `"42"`). `*` requires
          the key to exist. An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: If-None-Match
        in: header
        required: false
        description: Write only if the key does not have this ETag. `*` requires the key not to exist.
          An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: Prefer
        in: header
        required: false
        description: '`respond-async` (RFC 7240) returns 202 at once. Look up the outcome at `/command/{requestId}`.'
        schema:
          type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PutBody'
            example:
              value:
                colour: green
          application/octet-stream:
            schema:
              type: string
              format: binary
        required: true
      responses:
        '200':
          description: The write is committed and applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '202':
          $ref: '#/components/responses/Accepted'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '412':
          $ref: '#/components/responses/PreconditionFailed'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
    post:
      tags:
      - keys
      summary: Set a key
      description: Creates the key or replaces its value, and returns after the write is applied.
      operationId: putKey
      parameters:
      - name: key
        in: path
        required: true
        description: 'Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding.
          It may contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.'
        example: colour
        schema:
          type: string
          minLength: 1
      - name: lease
        in: query
        required: false
        description: 'For raw values: the lease to attach the key to.'
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: ttlSeconds
        in: query
        required: false
        description: 'For raw values: delete the key after this many seconds, unless it is written again.
          Cannot be combined with `lease`.'
        schema:
          type: number
          maximum: 31536000
          minimum: 1
          format: double
      - name: previous
        in: query
        required: false
        description: Include each key as it was before the change.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      - name: If-Match
        in: header
        required: false
        description: Write only if the key has this ETag (its `modRevision`, as in `"42"`). `*` requires
          the key to exist. An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: If-None-Match
        in: header
        required: false
        description: Write only if the key does not have this ETag. `*` requires the key not to exist.
          An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: Prefer
        in: header
        required: false
        description: '`respond-async` (RFC 7240) returns 202 at once. Look up the outcome at `/command/{requestId}`.'
        schema:
          type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PutBody'
            example:
              value:
                colour: green
        required: true
      responses:
        '200':
          description: The write is committed and applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '202':
          $ref: '#/components/responses/Accepted'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '412':
          $ref: '#/components/responses/PreconditionFailed'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
    delete:
      tags:
      - keys
      summary: Delete a key
      description: Returns after the deletion is applied.
      operationId: deleteKey
      parameters:
      - name: key
        in: path
        required: true
        description: 'Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding.
          It may contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.'
        example: colour
        schema:
          type: string
          minLength: 1
      - name: previous
        in: query
        required: false
        description: Include each key as it was before the change.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      - name: If-Match
        in: header
        required: false
        description: Write only if the key has this ETag (its `modRevision`, as in `"42"`). `*` requires
          the key to exist. An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: If-None-Match
        in: header
        required: false
        description: Write only if the key does not have this ETag. `*` requires the key not to exist.
          An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: Prefer
        in: header
        required: false
        description: '`respond-async` (RFC 7240) returns 202 at once. Look up the outcome at `/command/{requestId}`.'
        schema:
          type: string
      responses:
        '200':
          description: The write is committed and applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '202':
          $ref: '#/components/responses/Accepted'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/KeyNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '412':
          $ref: '#/components/responses/PreconditionFailed'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    patch:
      tags:
      - keys
      summary: Compare and set a key
      description: 'Stores `newValue` if the key''s value equals `oldValue`. Values are compared deeply:
        `1` equals `1.0`, and the order of an object''s fields is irrelevant. The key keeps its lease.
        Numbers are compared exactly. If either value exceeds 64 KiB, integers equal only integers, and
        floats are compared as doubles.'
      operationId: compareAndSetKey
      parameters:
      - name: key
        in: path
        required: true
        description: 'Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding.
          It may contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.'
        example: colour
        schema:
          type: string
          minLength: 1
      - name: previous
        in: query
        required: false
        description: Include each key as it was before the change.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      - name: If-Match
        in: header
        required: false
        description: Write only if the key has this ETag (its `modRevision`, as in `"42"`). `*` requires
          the key to exist. An empty value gets 400.
        schema:
          type: string
          pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      - name: Prefer
        in: header
        required: false
        description: '`respond-async` (RFC 7240) returns 202 at once. Look up the outcome at `/command/{requestId}`.'
        schema:
          type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SwapBody'
            example:
              oldValue:
                colour: green
              newValue:
                colour: red
        required: true
      responses:
        '200':
          description: The write is committed and applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '202':
          $ref: '#/components/responses/Accepted'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/KeyNotFound'
        '409':
          $ref: '#/components/responses/ValueMismatch'
        '412':
          $ref: '#/components/responses/PreconditionFailed'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
  /increment/{key}:
    post:
      tags:
      - keys
      summary: Increment a counter
      description: Atomically adds `by` to the key's value, and returns the new value. A missing key counts
        as 0, and an existing key keeps its lease. Returns 409 if the value is not a JSON integer, or
        would leave the range of a signed 64-bit integer.
      operationId: incrementKey
      parameters:
      - name: key
        in: path
        required: true
        description: 'Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding.
          It may contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.'
        example: colour
        schema:
          type: string
          minLength: 1
      - name: by
        in: query
        required: false
        description: The amount to add. It may be negative.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          default: 1
          format: int64
      - name: ttlSeconds
        in: query
        required: false
        description: Delete the key after this many seconds. Ignored if the key already has a TTL or a
          lease.
        schema:
          type: number
          maximum: 31536000
          minimum: 1
          format: double
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      responses:
        '200':
          description: The increment is committed and applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IncrementAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                key: visits
                value: 8
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
  /keys:
    get:
      tags:
      - keys
      summary: List keys in order
      description: 'Select keys with one of `key`, `prefix` and `start`/`end`; the default is all keys.
        Follow `cursor` to get the next page. All pages of a listing show the same revision, on any node.


        With `Accept: application/vnd.kvorum.keys+msgpack`, a page of keys is MessagePack with one array
        per field. Errors, and requests with `countOnly`, `delimiter`, `offset` or `preview`, still get
        JSON.


        | field | content | omitted |

        |---|---|---|

        | `revision`, `cursor` | as in JSON | `cursor` on the last page |

        | `keys`, `createRevisions`, `modRevisions`, `versions` | one element per key | never |

        | `values` | the stored bytes | with `keysOnly` |

        | `contentTypes` | the media types | if all are `application/json`, and with `keysOnly` |

        | `leases` | each key''s lease, or `""` | if no key has one |

        | `keyBytes` | the bytes of each key that is not UTF-8, otherwise nil | if all are UTF-8 |'
      operationId: listKeys
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range, inclusive.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of keys to return. A page of large values ends earlier.
        schema:
          type: integer
          maximum: 10000
          minimum: 1
          default: 100
          format: int64
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous page. It determines the range, revision and direction,
          so those parameters may be omitted.
        schema:
          type: string
      - name: reverse
        in: query
        required: false
        description: List the keys in descending order.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: keysOnly
        in: query
        required: false
        description: Omit the values.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: countOnly
        in: query
        required: false
        description: Only count the keys, and with `delimiter` those of each folder. Cannot be combined
          with paging parameters.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: offset
        in: query
        required: false
        description: Skip this many keys of the current range, and return the range's `count`. Cannot
          be combined with `cursor` or `revision`.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 0
          format: int64
      - name: delimiter
        in: query
        required: false
        description: One character, such as `/`. List the keys directly below `prefix`, and group deeper
          keys into `folders`. A page scans about 50,000 keys, at the current revision.
        schema:
          type: string
          maxLength: 1
      - name: contains
        in: query
        required: false
        description: Return only keys that contain this text after `prefix`. A page scans about 10,000
          keys, so it may be empty and still have a `cursor`. Repeat this parameter with the cursor.
        schema:
          type: string
      - name: ignoreCase
        in: query
        required: false
        description: Ignore case when matching `contains`.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: revision
        in: query
        required: false
        description: Read as of this revision. A node that has not reached it yet waits for it.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of keys, one level with `delimiter`, or a count.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListKeysAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - key: colour
                  value:
                    colour: green
                  createRevision: 7
                  modRevision: 42
                  version: 3
                more: true
                revision: 42
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    delete:
      tags:
      - keys
      summary: Delete a range of keys
      description: Select keys with one of `key`, `prefix` and `start`/`end`. They are deleted at one
        revision. Deleting every key requires `all=true`.
      operationId: deleteKeys
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix; it cannot be empty.
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range. Omit it to select all earlier keys; it cannot be empty.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive. Omit it to select all later keys; it cannot be empty.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Delete at most this many keys. Without it, a range of more than 10,000 keys is rejected.
        schema:
          type: integer
          maximum: 10000
          minimum: 1
          format: int64
      - name: all
        in: query
        required: false
        description: Select every key.
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      responses:
        '200':
          description: The result of deleting a range.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeysDeletedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                deleted: 3
                more: true
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /history:
    get:
      tags:
      - keys
      summary: List the changes of a key
      description: Returns writes and deletions, newest first, back to `oldestRevision`. The list is empty
        if the key has not existed since then.
      operationId: keyHistory
      parameters:
      - name: key
        in: query
        required: true
        description: The key.
        example: colour
        schema:
          type: string
          minLength: 1
      - name: before
        in: query
        required: false
        description: Return only changes before this revision.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The changes of a key, newest first.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/HistoryAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 42
                oldestRevision: 7
                oldestTimeMs: 1795357869000
                retention:
                  prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                retainedPrefixes:
                - text
                items:
                - revision: 42
                  deleted: true
                  timeMs: 1795444269000
                  author: user
                  user: ann
                  changeset: 40
                  message: deploy 1a2b
                  ageMs: 120000
                  value:
                    colour: green
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /history/changes:
    get:
      tags:
      - keys
      summary: List the changes of a range, with old and new values
      description: Returns writes and deletions, newest first, back to the last page's `oldestRevision`.
        A page examines at most 5,000 changes, so it can be empty and still have a `cursor`.
      operationId: listChanges
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range, inclusive.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive.
        schema:
          type: string
      - name: changeset
        in: query
        required: false
        description: Return only the changes of this changeset. Without a selection of keys, those that
          the caller may not read are omitted.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: user
        in: query
        required: false
        description: Return only the changes by this user.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: author
        in: query
        required: false
        description: Return only the changes by this kind of author.
        schema:
          type:
          - 'null'
          - string
          enum:
          - user
          - admin
          - anonymous
          - expiry
          - null
      - name: message
        in: query
        required: false
        description: Return only the changes whose message contains this text, regardless of case.
        example: deploy
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: sinceMs
        in: query
        required: false
        description: Return only the changes at or after this Unix time in milliseconds.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 0
          format: int64
      - name: untilMs
        in: query
        required: false
        description: Return only the changes at or before this Unix time in milliseconds.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 0
          format: int64
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous page. Repeat its selection and filters.
        schema:
          type: string
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of the changes of a range, newest revision first.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeyChangesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 42
                oldestRevision: 7
                oldestTimeMs: 1795357869000
                retention:
                  prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                retainedPrefixes:
                - text
                items:
                - revision: 42
                  key: colour
                  old:
                    key: colour
                    value:
                      colour: green
                    createRevision: 7
                    modRevision: 42
                    version: 3
                  new:
                    key: colour
                    value:
                      colour: green
                    createRevision: 7
                    modRevision: 42
                    version: 3
                  unchanged: true
                  timeMs: 1795444269000
                  author: user
                  user: ann
                  changeset: 40
                  message: deploy 1a2b
                  ageMs: 120000
                  ageMaxMs: 120000
                oldestAgeMs: 86400000
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /history/changesets:
    get:
      tags:
      - keys
      summary: List the changesets of a range, with their totals
      description: Returns each changeset that has a matching change, newest first. Its totals count all
        of its changes in the range. kvorum's own keys, such as those of locks, count only if the range
        starts among them. A page examines at most 5,000 changes, so it can be empty and still have a
        `cursor`.
      operationId: listChangesets
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range, inclusive.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive.
        schema:
          type: string
      - name: changeset
        in: query
        required: false
        description: Return only the changes of this changeset. Without a selection of keys, those that
          the caller may not read are omitted.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: user
        in: query
        required: false
        description: Return only the changes by this user.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: author
        in: query
        required: false
        description: Return only the changes by this kind of author.
        schema:
          type:
          - 'null'
          - string
          enum:
          - user
          - admin
          - anonymous
          - expiry
          - null
      - name: message
        in: query
        required: false
        description: Return only the changes whose message contains this text, regardless of case.
        example: deploy
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: sinceMs
        in: query
        required: false
        description: Return only the changes at or after this Unix time in milliseconds.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 0
          format: int64
      - name: untilMs
        in: query
        required: false
        description: Return only the changes at or before this Unix time in milliseconds.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 0
          format: int64
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous page. Repeat its selection and filters.
        schema:
          type: string
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of changesets, ordered by `firstChange`, newest first.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChangesetsAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 42
                oldestRevision: 7
                oldestTimeMs: 1795357869000
                retention:
                  prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                retainedPrefixes:
                - text
                items:
                - changeset: 40
                  timeMs: 1795444269000
                  author: user
                  user: ann
                  message: deploy 1a2b
                  added: 2
                  changed: 1
                  deleted: 0
                  unchanged: 0
                  complete: true
                  firstChange:
                    revision: 42
                    key: colour
                    old:
                      key: colour
                      value:
                        colour: green
                      createRevision: 7
                      modRevision: 42
                      version: 3
                    new:
                      key: colour
                      value:
                        colour: green
                      createRevision: 7
                      modRevision: 42
                      version: 3
                    unchanged: true
                    timeMs: 1795444269000
                    author: user
                    user: ann
                    changeset: 40
                    message: deploy 1a2b
                    ageMs: 120000
                    ageMaxMs: 120000
                oldestAgeMs: 86400000
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /history/keys:
    get:
      tags:
      - keys
      summary: List keys as they were at a past revision
      description: Unlike `GET /keys`, this also reads retained history, so it reaches as far back as
        `/history/changes`. A page examines 2,000 keys, so it may be empty and have a `cursor`.
      operationId: listPastKeys
      parameters:
      - name: revision
        in: query
        required: true
        description: List the keys as of this revision.
        example: 42
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range, inclusive.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous page. Repeat its selection and filters.
        schema:
          type: string
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of keys in order, as of `revision`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeysAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - key: colour
                  value:
                    colour: green
                  createRevision: 7
                  modRevision: 42
                  version: 3
                more: true
                revision: 42
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /changesets/{number}/revert:
    get:
      tags:
      - keys
      summary: Preview the revert of a changeset
      description: Returns a page of its keys, with what a revert would do now. It fails as the revert
        would, except that the first page has the applications' answers in `check`, even for a refusal.
        If a quota has no room for the revert, the error has a `cursor` that lists the keys anyway.
      operationId: previewRevert
      parameters:
      - name: number
        in: path
        required: true
        description: The changeset.
        example: '46'
        schema:
          type: string
          pattern: ^[1-9][0-9]{0,18}$
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous response.
        schema:
          type: string
      - name: values
        in: query
        required: false
        description: Include `old` and `new` for the keys that would change.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      responses:
        '200':
          description: A page of a revert, and the changeset that is reverted.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RevertAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                changeset: 46
                message: deploy 1a2b
                timeMs: 1795444269000
                author: user
                user: ann
                keys: 1200
                items:
                - key: colour
                  action: restore
                unchanged: 0
                changed: 512
                revision: 42
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '507':
          $ref: '#/components/responses/Full'
    post:
      tags:
      - keys
      summary: Revert a changeset
      description: 'Each key that still has the value that the changeset gave it returns to its earlier
        state. One request is one transaction of up to 512 keys. Repeat it with `cursor`, a new `Idempotency-Key`
        and the same `X-Kvorum-Changeset` until the response has no `cursor`.


        The first request fails unless the caller may read and write all of the changeset''s keys, the
        history has all of its changes, and no application rejects the whole revert. A changeset of several
        pages then stays available for an hour, on every node. If too many reverts are unfinished, that
        request gets 429.'
      operationId: revertChangeset
      parameters:
      - name: number
        in: path
        required: true
        description: The changeset.
        example: '46'
        schema:
          type: string
          pattern: ^[1-9][0-9]{0,18}$
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous response.
        schema:
          type: string
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      responses:
        '200':
          description: A page of a revert, and the changeset that is reverted.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RevertAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                changeset: 46
                message: deploy 1a2b
                timeMs: 1795444269000
                author: user
                user: ann
                keys: 1200
                items:
                - key: colour
                  action: restore
                unchanged: 0
                changed: 512
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
  /usage:
    get:
      tags:
      - keys
      summary: Measure storage use by folder
      description: Returns the largest folders and keys directly below `prefix`. With `key` or `start`/`end`,
        they are those of the top level. The node scans the range while it serves other requests, which
        takes seconds for a million keys. Writes during the scan may or may not be counted.
      operationId: keyUsage
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range, inclusive.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The space that a range uses, in total and by folder.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UsageAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                total:
                  name: config/app/
                  keys: 1204
                  sizeBytes: 431032
                  historyBytes: 18720
                  quotaBytes: 67108864
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                items:
                - name: config/app/
                  keys: 1204
                  sizeBytes: 431032
                  historyBytes: 18720
                  quotaBytes: 67108864
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /checks:
    post:
      tags:
      - mirrors
      summary: Check a change without writing it
      description: 'Asks the running applications that mirror the keys, as a write does. You need permission
        to read and write the keys. Use it for a dry run, or for a change of several batches, which you
        then send with `X-Kvorum-Check: skip`.'
      operationId: checkChange
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CheckBody'
            example:
              operations:
              - put:
                  key: shop/rate
                  value: 50
        required: true
      responses:
        '200':
          description: The result of asking the running applications about a change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CheckReport'
              example:
                state: accepted
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/SettingsRejected'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /mirrors:
    get:
      tags:
      - mirrors
      summary: List the running mirrors, or wait until they have a change
      description: Returns the instances whose prefix overlaps `key` or `prefix`, or else all, as far
        as you have access to it. You need access to one of the selected keys, unless you select all.
        After a write, pass its `revision` and `followers`, and ask again while `isWaiting` is true. The
        node waits 5 s for an instance that is silent, and stops waiting once none has started or finished
        for 35 s.
      operationId: listMirrors
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: revision
        in: query
        required: false
        description: The revision of your write. By default, the newest settings count.
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 0
          default: 0
          format: int64
      - name: wait
        in: query
        required: false
        description: Wait up to this many seconds, while an instance is on its way.
        schema:
          type: number
          maximum: 50
          minimum: 0
          default: 0
          format: double
      - name: followers
        in: query
        required: false
        description: List only the mirrors of the writes with these `Kvorum-Followers`, joined by commas.
        schema:
          type: string
          default: ''
      - name: brief
        in: query
        required: false
        description: Name only five instances of each group, and none that is in force.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      responses:
        '200':
          description: The running mirrors of some keys, and how far they are.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Mirrors'
              example:
                rollout: complete
                groups:
                - prefix: text
                  name: text
                  kind: checking
                  counts: {}
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /verdicts:
    get:
      tags:
      - mirrors
      summary: List the applications' stored verdicts on their settings
      description: Returns those whose prefix overlaps `key` or `prefix`, or else all, as far as you may
        read the keys. With other access to a prefix, you get its verdicts without their names. A verdict
        covers your write once `isCurrent` is true or `revision` has reached it. One instance gives it
        for all, so prefer `GET /mirrors`.
      operationId: listVerdicts
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Connections
        in: header
        required: false
        description: Has no effect. A node of 0.17.0 needs it to set `isConnected`.
        schema:
          type: string
      responses:
        '200':
          description: The verdicts of the applications that mirror the selected keys.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/VerdictsAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                verdicts:
                - prefix: text
                  application: text
                  release: text
                  revision: 0
                  validRevision: 0
                  isAccepted: true
                  isCurrent: true
                  problems:
                  - key: text
                    text: text
                  warnings:
                  - key: text
                    text: text
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /batch:
    post:
      tags:
      - keys
      summary: Write several keys atomically
      description: Applies all operations at one revision, or none of them.
      operationId: batch
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/BatchBody'
            example:
              operations:
              - put:
                  key: config/colour
                  value: green
              - put:
                  key: sessions/7
                  value: {}
                  ttlSeconds: 30
              - delete:
                  prefix: drafts/
        required: true
      responses:
        '200':
          description: All operations are committed and applied, at one revision.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BatchAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 42
                changed: 3
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
  /txn:
    post:
      tags:
      - keys
      summary: Run a transaction
      description: Runs `then` if all comparisons are true, and otherwise `else`, atomically and at one
        revision. Reads see the store as it was before the writes. Both branches return 200; check `succeeded`.
      operationId: txn
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TxnBody'
            example:
              compare:
              - key: stock/nuts
                target: value
                op: '>'
                value: 0
              - key: orders/4711
                target: exists
                value: false
              then:
              - put:
                  key: orders/4711
                  value:
                    nuts: 1
              - get:
                  key: stock/nuts
              else:
              - get:
                  prefix: stock/
                  limit: 10
        required: true
      responses:
        '200':
          description: The transaction is committed and applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TxnAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                succeeded: true
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
  /watch:
    get:
      tags:
      - watch
      summary: Watch keys for changes
      description: 'Streams server-sent events, for `EventSource` or `curl -N`. Select keys with one of
        `key`, `prefix` and `start`/`end`.


        | event | data | sent |

        |---|---|---|

        | `opened` | `WatchOpened` | first; the header `Kvorum-Revision` has the same revision |

        | `change` | `WatchChange` | once per revision, never split, with the revision as its id |

        | `bookmark` | `WatchBookmark` | at each heartbeat, with `bookmarks=true` |

        | `cancelled` | `WatchCancelled` | last, with the reason and where to resume |


        No change is skipped or repeated. An interrupted stream resumes on any node with `Last-Event-ID`.
        A client that reads too slowly is cancelled with the reason `lagging`. Returns 429 if the node
        has WATCHERS_MAX watches.


        ```

        id: 42

        event: change

        data: {"revision":42,"events":[{"type":"delete","key":"colour"}]}

        ```'
      operationId: watchKeys
      parameters:
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix, or all if empty.
        example: config/
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range, inclusive.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive.
        schema:
          type: string
      - name: fromRevision
        in: query
        required: false
        description: Start with the changes of this revision, which may be the store's next one. By default,
          only future changes are sent.
        schema:
          type: integer
          minimum: 1
          format: int64
      - name: previous
        in: query
        required: false
        description: Include each key as it was before the change.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: types
        in: query
        required: false
        description: Send only these changes.
        style: form
        explode: false
        schema:
          items:
            type: string
            enum:
            - put
            - delete
          type: array
          minItems: 1
      - name: heartbeatSeconds
        in: query
        required: false
        description: Send a comment or a bookmark after this many seconds without an event.
        schema:
          type: integer
          maximum: 300
          minimum: 1
          default: 15
          format: int64
      - name: bookmarks
        in: query
        required: false
        description: Send heartbeats as `bookmark` events.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: preview
        in: query
        required: false
        description: Return only this many characters of each value, as `preview`, and its `sizeBytes`.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          format: int64
      - name: Last-Event-ID
        in: header
        required: false
        description: Resume after the event with this id. `EventSource` sends it when it reconnects, so
          it overrides `fromRevision`.
        schema:
          type: string
          pattern: ^[0-9]{0,18}$
      - name: X-Kvorum-Verdict-Key
        in: header
        required: false
        description: A mirror sends the percent-encoded key of its verdict. Its release counts as running
          while the watch is open. It is ignored unless you may write that key.
        schema:
          type: string
      responses:
        '200':
          description: One server-sent event of a stream that stays open.
          content:
            text/event-stream:
              schema:
                $ref: '#/components/schemas/StreamEvent'
              example:
                event: opened
                data: '{"revision":41}'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /leases/{id}:
    get:
      tags:
      - leases
      summary: Get a lease
      description: Returns its remaining time and, optionally, its keys. Linearizable.
      operationId: findLease
      parameters:
      - name: id
        in: path
        required: true
        description: Lease id.
        example: worker-7
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: keys
        in: query
        required: false
        description: Include the first 10,000 attached keys.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A lease.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: worker-7
                ttlSeconds: 10
                remainingSeconds: 7.5
                keyCount: 3
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    delete:
      tags:
      - leases
      summary: Revoke a lease
      description: Its keys are deleted at one revision.
      operationId: revokeLease
      parameters:
      - name: id
        in: path
        required: true
        description: Lease id.
        example: worker-7
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      responses:
        '200':
          description: The lease was revoked.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RevokeAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 42
                deleted: 3
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /leases:
    get:
      tags:
      - leases
      summary: List leases
      description: Ordered by id. Pass the last id as `after` to get the next page. Linearizable.
      operationId: listLeases
      parameters:
      - name: after
        in: query
        required: false
        description: Start the page after this id.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of leases, ordered by id.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeasesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                leases:
                - id: worker-7
                  ttlSeconds: 10
                  remainingSeconds: 7.5
                  keyCount: 3
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    post:
      tags:
      - leases
      summary: Grant a lease
      description: Attached keys are deleted when the lease is revoked, or `ttlSeconds` of cluster time
        after it was granted or last renewed. Returns 409 if the id is in use, and 404 if this is a retry
        and the lease has expired since.
      operationId: grantLease
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GrantBody'
            example:
              ttlSeconds: 10
              id: worker-7
        required: true
      responses:
        '201':
          description: The lease was granted.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GrantAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: worker-7
                ttlSeconds: 10
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Location:
              description: Path of the lease.
              schema:
                type: string
              example: /leases/worker-7
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
  /leases/{id}/keepalive:
    post:
      tags:
      - leases
      summary: Renew a lease
      description: Restarts its time to live. An expired lease cannot be renewed.
      operationId: keepLeaseAlive
      parameters:
      - name: id
        in: path
        required: true
        description: Lease id.
        example: worker-7
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The lease was renewed.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeepAliveAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: worker-7
                ttlSeconds: 10
                remainingSeconds: 7.5
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /locks/{name}:
    get:
      tags:
      - locks
      summary: Get the holder and the waiters of a lock
      description: '`limit` applies to the waiters. A free lock has a null `holder`. Linearizable.'
      operationId: findLock
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: reports
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The holder of a lock, and its waiters in order.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports/daily
                holder:
                  lease: worker-7
                  token: 42
                  position: 0
                  value: w7
                queue:
                - lease: worker-7
                  token: 42
                  position: 0
                  value: w7
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    post:
      tags:
      - locks
      summary: Acquire a lock
      description: Waiters are served in order of arrival. The lock is released when the lease expires,
        so keep the lease alive, and pass `token` to the resource that the lock protects. Returns 409
        if the lock waiter is removed from the queue.
      operationId: acquireLock
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: reports
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LockBody'
            example:
              ttlSeconds: 30
              value: w7
              waitSeconds: 10
        required: true
      responses:
        '200':
          description: A lock waiter or candidate, and its position. Check `held`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClaimAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports/daily
                held: true
                lease: worker-7
                token: 42
                position: 0
                value: w7
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
    delete:
      tags:
      - locks
      summary: Release a lock
      description: Gives up the lock, or removes the lock waiter from the queue. The lease is kept.
      operationId: releaseLock
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: reports
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: lease
        in: query
        required: true
        description: The lease of the lock waiter or candidate.
        example: worker-7
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The lease is no longer a holder, lock waiter or candidate.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReleaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                released: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /locks:
    get:
      tags:
      - locks
      summary: List the locks that are held
      description: Pass the last name as `after` to get the next page. Linearizable.
      operationId: listLocks
      parameters:
      - name: after
        in: query
        required: false
        description: Start the page after this name.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of names, ordered by their percent-encoded form.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NamesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                names:
                - reports/daily
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /elections/{name}:
    get:
      tags:
      - elections
      summary: Get the leader and the candidates of an election
      description: '`limit` applies to the other candidates. Linearizable.'
      operationId: findElection
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: scheduler
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The leader of an election, and the other candidates in order.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ElectionAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports/daily
                leader:
                  lease: worker-7
                  token: 42
                  position: 0
                  value: w7
                queue:
                - lease: worker-7
                  token: 42
                  position: 0
                  value: w7
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - elections
      summary: Update the leader's value
      description: Observers are notified, and the token does not change. Returns 409 unless the lease
        leads.
      operationId: proclaim
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: scheduler
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ProclaimBody'
            example:
              lease: worker-7
              value: w7, busy
        required: true
      responses:
        '200':
          description: A lock waiter or candidate, and its position. Check `held`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClaimAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports/daily
                held: true
                lease: worker-7
                token: 42
                position: 0
                value: w7
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
    post:
      tags:
      - elections
      summary: Campaign in an election
      description: The first candidate leads until it resigns or its lease expires. Observers see the
        leader's `value`. Returns 409 if the candidate is removed while it waits.
      operationId: campaign
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: scheduler
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LockBody'
            example:
              ttlSeconds: 30
              value: w7
              waitSeconds: 10
        required: true
      responses:
        '200':
          description: A lock waiter or candidate, and its position. Check `held`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClaimAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports/daily
                held: true
                lease: worker-7
                token: 42
                position: 0
                value: w7
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/LeaseNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
    delete:
      tags:
      - elections
      summary: Resign from an election
      description: Withdraws the lease's candidacy, whether it leads or not. The lease is kept.
      operationId: resign
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: scheduler
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: lease
        in: query
        required: true
        description: The lease of the lock waiter or candidate.
        example: worker-7
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The lease is no longer a holder, lock waiter or candidate.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReleaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                released: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /elections:
    get:
      tags:
      - elections
      summary: List the elections that have candidates
      description: Pass the last name as `after` to get the next page. Linearizable.
      operationId: listElections
      parameters:
      - name: after
        in: query
        required: false
        description: Start the page after this name.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of names, ordered by their percent-encoded form.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NamesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                names:
                - reports/daily
                more: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /elections/{name}/observe:
    get:
      tags:
      - elections
      summary: Observe the leader of an election
      description: 'Streams server-sent events: `leader` (data: `LeaderEvent`) at the start and after
        each change, and `cancelled` at the end, as in `/watch`. The first event is linearizable.'
      operationId: observeElection
      parameters:
      - name: name
        in: path
        required: true
        description: Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`.
        example: scheduler
        schema:
          type: string
          maxLength: 256
          minLength: 1
      - name: heartbeatSeconds
        in: query
        required: false
        description: Send a comment or a bookmark after this many seconds without an event.
        schema:
          type: integer
          maximum: 300
          minimum: 1
          default: 15
          format: int64
      responses:
        '200':
          description: One server-sent event of a stream that stays open.
          content:
            text/event-stream:
              schema:
                $ref: '#/components/schemas/StreamEvent'
              example:
                event: opened
                data: '{"revision":41}'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /holders:
    get:
      tags:
      - locks
      summary: List locks, semaphores and elections with their holders
      description: Returns those that you may read. For the next page, pass `cursor` with the same `prefix`.
        A page can end before `limit` if it has thousands of holders and waiters.
      operationId: listHolders
      parameters:
      - name: prefix
        in: query
        required: false
        description: List only the names that start with this.
        schema:
          type: string
          minLength: 1
      - name: cursor
        in: query
        required: false
        description: The `cursor` of the previous page.
        schema:
          type: string
      - name: limit
        in: query
        required: false
        description: Maximum number of items to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A page of elections, followed by locks and semaphores, ordered by percent-encoded
            name.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/HoldersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - kind: election
                  name: reports/daily
                  holders:
                  - lease: worker-7
                    token: 42
                    preview: '"w7"'
                  waiters:
                  - lease: worker-7
                    token: 42
                    preview: '"w7"'
                  waiting: 0
                cursor: null
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    delete:
      tags:
      - locks
      summary: Release another client's acquisition
      description: Returns 409, and changes nothing, if the acquisition with this `token` has ended, even
        if its lease holds the lock again. The lease and its other keys are kept.
      operationId: releaseHolder
      parameters:
      - name: kind
        in: query
        required: true
        description: What is held.
        example: lock
        schema:
          type: string
          enum:
          - lock
          - semaphore
          - election
      - name: name
        in: query
        required: true
        description: Its name.
        example: reports
        schema:
          type: string
          minLength: 1
      - name: lease
        in: query
        required: true
        description: The lease of the lock waiter or candidate.
        example: worker-7
        schema:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
      - name: token
        in: query
        required: true
        description: The fencing token of the acquisition.
        example: 42
        schema:
          type: integer
          maximum: 9223372036854775807
          minimum: 1
          format: int64
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      - name: X-Kvorum-Check
        in: header
        required: false
        description: '`skip` writes without asking the applications that mirror the keys. `wait` allows
          a check that has started 90 s instead of 2 s.'
        schema:
          type: string
          enum:
          - skip
          - wait
      - name: X-Kvorum-Changeset
        in: header
        required: false
        description: '`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues
          that one, or gets 409 if another user started it.'
        schema:
          type: string
          pattern: ^[0-9]{1,18}$
      - name: X-Kvorum-Message
        in: header
        required: false
        description: 'The message of the changeset that this write starts: up to 256 bytes of text, as
          percent-encoded UTF-8. A write that continues a changeset keeps its message.'
        schema:
          type: string
      responses:
        '200':
          description: The acquisition was released.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/HolderReleaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
            Kvorum-Changeset:
              description: The changeset that the write is in. Present if the request named a changeset
                or a message, and the write changed a key.
              schema:
                type: integer
                format: int64
              example: 46
            Kvorum-Check:
              description: The `CheckState` of the write. Present if a mirror follows its keys, or the
                request had X-Kvorum-Check. A write that an application refuses gets 422 instead.
              schema:
                type: string
              example: accepted
            Kvorum-Followers:
              description: Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.
              schema:
                type: string
              example: 1f0c6a93be,8d27e4c051
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/login:
    post:
      tags:
      - users
      summary: Log in with a password
      description: The token expires TOKEN_TTL_S after its last use. Logging out or changing the password
        revokes it.
      operationId: login
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LoginBody'
            example:
              user: ann
              password: correct horse battery
        required: true
      responses:
        '200':
          description: A login token. `token` is absent if it was set as a cookie.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LoginAnswer'
              example:
                user: ann
                id: 9f86d081884c7d65
          headers:
            Set-Cookie:
              description: 'With `cookie: true`: the token, under a name that ends with the cluster ID.
                Logging out empties it.'
              schema:
                type: string
              example: kvorum-login-http-5f0c2a9e3b7d1846=kvt_9f86d081884c7d65_2a_60303ae2…; Path=/; HttpOnly;
                SameSite=Strict
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/logout:
    post:
      tags:
      - users
      summary: Log out
      description: Revokes the login token that this request was sent with. Returns 409 if there is none.
        An API token stays valid. The login cookie is emptied, even if the request fails.
      operationId: logout
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Set-Cookie:
              description: 'With `cookie: true`: the token, under a name that ends with the cluster ID.
                Logging out empties it.'
              schema:
                type: string
              example: kvorum-login-http-5f0c2a9e3b7d1846=kvt_9f86d081884c7d65_2a_60303ae2…; Path=/; HttpOnly;
                SameSite=Strict
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/me:
    get:
      tags:
      - users
      summary: Get the caller's user, roles and permissions
      description: Get the caller's user, roles and permissions.
      operationId: whoAmI
      responses:
        '200':
          description: The caller. `user` is absent if the request was not authenticated.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MeAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                mode: 'on'
                roles:
                - jobs
                permissions:
                - access: both
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /auth/mode:
    get:
      tags:
      - users
      summary: Get the authentication mode
      description: Get the authentication mode.
      operationId: usersMode
      responses:
        '200':
          description: The authentication mode, and the clients that mode `on` would reject.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ModeAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                mode: 'on'
                users: 3
                hasOpenPeers: false
                visitors:
                - address: 10.0.0.7
                  reason: text
                  requests: 3
                  lastSeenSeconds: 12.5
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - users
      summary: Enable or disable authentication
      description: Enabling it requires the password of `root`, so that you cannot lock yourself out.
        Returns 409 if that user does not exist.
      operationId: setUsersMode
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ModeBody'
            example:
              mode: 'on'
              password: correct horse battery
        required: true
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/cookie:
    post:
      tags:
      - users
      summary: Sign in a browser with a token
      description: Returns the request's bearer token as an HttpOnly cookie.
      operationId: setLoginCookie
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Set-Cookie:
              description: 'With `cookie: true`: the token, under a name that ends with the cluster ID.
                Logging out empties it.'
              schema:
                type: string
              example: kvorum-login-http-5f0c2a9e3b7d1846=kvt_9f86d081884c7d65_2a_60303ae2…; Path=/; HttpOnly;
                SameSite=Strict
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /auth/me/password:
    put:
      tags:
      - users
      summary: Change the caller's password
      description: Change the caller's password.
      operationId: setOwnPassword
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PasswordBody'
            example:
              password: correct horse battery
        required: true
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/users/{name}:
    get:
      tags:
      - users
      summary: Get a user
      description: Only root can see other users. Linearizable.
      operationId: findUser
      parameters:
      - name: name
        in: path
        required: true
        description: User name, percent-encoded.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A user.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: ann
                roles:
                - jobs
                hasPassword: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - users
      summary: Add a user
      description: Returns 409 if the user exists.
      operationId: addUser
      parameters:
      - name: name
        in: path
        required: true
        description: User name, percent-encoded.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UserBody'
            example:
              password: correct horse battery
              roles:
              - jobs
        required: false
      responses:
        '201':
          description: A user.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: ann
                roles:
                - jobs
                hasPassword: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    delete:
      tags:
      - users
      summary: Delete a user and revoke their tokens
      description: Delete a user and revoke their tokens.
      operationId: deleteUser
      parameters:
      - name: name
        in: path
        required: true
        description: User name, percent-encoded.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    patch:
      tags:
      - users
      summary: Change a user's password
      description: Change a user's password.
      operationId: setPassword
      parameters:
      - name: name
        in: path
        required: true
        description: User name, percent-encoded.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PasswordBody'
            example:
              password: correct horse battery
        required: true
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/users/{name}/roles/{role}:
    put:
      tags:
      - users
      summary: Grant a role to a user
      description: Grant a role to a user.
      operationId: grantRole
      parameters:
      - name: name
        in: path
        required: true
        description: User name, percent-encoded.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: role
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    delete:
      tags:
      - users
      summary: Revoke a role from a user
      description: Revoke a role from a user.
      operationId: revokeRole
      parameters:
      - name: name
        in: path
        required: true
        description: User name, percent-encoded.
        example: ann
        schema:
          type: string
          minLength: 1
      - name: role
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/users:
    get:
      tags:
      - users
      summary: List users
      description: Only root can see other users. Linearizable.
      operationId: listUsers
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The users, ordered by name.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UsersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                users:
                - name: ann
                  roles:
                  - jobs
                  hasPassword: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /auth/roles/{name}:
    get:
      tags:
      - users
      summary: Get a role
      description: Get a role.
      operationId: findRole
      parameters:
      - name: name
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A role.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                isFixed: false
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - users
      summary: Add a role
      description: Returns 409 if the role exists.
      operationId: addRole
      parameters:
      - name: name
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '201':
          description: A role.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                isFixed: false
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    delete:
      tags:
      - users
      summary: Delete a role and revoke it from all users
      description: Delete a role and revoke it from all users.
      operationId: deleteRole
      parameters:
      - name: name
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The change is in effect on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/roles/{name}/permissions:
    post:
      tags:
      - users
      summary: Grant a permission to a role
      description: Replaces an existing permission on exactly the same keys.
      operationId: grantPermission
      parameters:
      - name: name
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PermissionBody'
            example:
              access: both
              prefix: jobs/
        required: true
      responses:
        '200':
          description: A role.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                isFixed: false
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    delete:
      tags:
      - users
      summary: Revoke a permission from a role
      description: Returns 409 unless the role has a permission on exactly these keys, selected as in
        a grant.
      operationId: revokePermission
      parameters:
      - name: name
        in: path
        required: true
        description: Role name, percent-encoded.
        example: jobs
        schema:
          type: string
          minLength: 1
      - name: key
        in: query
        required: false
        description: Select only this key.
        schema:
          type: string
          minLength: 1
      - name: prefix
        in: query
        required: false
        description: Select keys with this prefix; it cannot be empty.
        schema:
          type: string
      - name: start
        in: query
        required: false
        description: First key of the range. Omit it to select all earlier keys; it cannot be empty.
        schema:
          type: string
      - name: end
        in: query
        required: false
        description: End of the range, exclusive. Omit it to select all later keys; it cannot be empty.
        schema:
          type: string
      - name: all
        in: query
        required: false
        description: Select every key.
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: A role.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                isFixed: false
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/roles:
    get:
      tags:
      - users
      summary: List roles
      description: List roles.
      operationId: listRoles
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The custom roles, ordered by name, followed by the built-in roles.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RolesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                roles:
                - name: jobs
                  permissions:
                  - access: both
                  isFixed: false
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /auth/tokens:
    get:
      tags:
      - users
      summary: List tokens
      description: List tokens.
      operationId: listTokens
      parameters:
      - name: user
        in: query
        required: false
        description: Only the tokens of this user.
        schema:
          type: string
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The tokens, oldest first.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TokensAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                tokens:
                - id: 9f86d081884c7d65
                  user: ann
                  name: nightly backup
                  isLogin: false
                  ageSeconds: 3600
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    post:
      tags:
      - users
      summary: Create an API token
      description: Returns 409 if the user already has a token with this name, and 403 if the request
        is authenticated with an API token.
      operationId: createToken
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TokenBody'
            example:
              name: nightly
              user: ann
        required: true
      responses:
        '201':
          description: A token with its secret. A retry with the same `Idempotency-Key` returns 409 instead.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NewTokenAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: 9f86d081884c7d65
                token: kvt_9f86d081884c7d65_2a_60303ae2…
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    delete:
      tags:
      - users
      summary: Revoke the tokens of one user, or of all users
      description: Revoke the tokens of one user, or of all users.
      operationId: revokeTokens
      parameters:
      - name: user
        in: query
        required: false
        description: Only the tokens of this user.
        schema:
          type: string
      - name: all
        in: query
        required: false
        description: Revoke the tokens of all users.
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The tokens are revoked on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EndedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/tokens/{id}:
    delete:
      tags:
      - users
      summary: Revoke a token
      description: 'A login token takes the API tokens that it created with it. Returns `ended: 0` if
        the token does not exist.'
      operationId: revokeToken
      parameters:
      - name: id
        in: path
        required: true
        description: Token id.
        example: 9f86d081884c7d65
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The tokens are revoked on every node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EndedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /auth/tokens/{id}/rotate:
    post:
      tags:
      - users
      summary: Replace the secret of a token
      description: Replace the secret of a token.
      operationId: rotateToken
      parameters:
      - name: id
        in: path
        required: true
        description: Token id.
        example: 9f86d081884c7d65
        schema:
          type: string
          minLength: 1
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RotateBody'
            example:
              overlapSeconds: 86400
        required: false
      responses:
        '200':
          description: A token with its secret. A retry with the same `Idempotency-Key` returns 409 instead.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NewTokenAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: 9f86d081884c7d65
                token: kvt_9f86d081884c7d65_2a_60303ae2…
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/UserChangeRefused'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /command/{id}:
    get:
      tags:
      - commands
      summary: Look up the outcome of a request
      description: 'The outcome of a write is available on every node for as long as outcomes are kept.
        The result of a recent read is available on the node that served it. An unknown id returns 200
        with `found: false`; unless `consistency=stale`, the node catches up first.'
      operationId: findCommand
      parameters:
      - name: id
        in: path
        required: true
        description: The `requestId` of a response, or the Idempotency-Key of a request, percent-encoded.
        example: 7c9e6679f4254d0e
        schema:
          type: string
          maxLength: 128
          minLength: 1
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      responses:
        '200':
          description: The outcome of a request, if it is known.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CommandAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                info:
                  found: true
                  value: text
                  message: success
                  success: true
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /cluster/info:
    get:
      tags:
      - cluster
      summary: Get the state of this node
      description: Returns at once, and works without a leader.
      operationId: clusterInfo
      responses:
        '200':
          description: The state of the responding node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterInfoAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                info:
                  nodeId: Node-1
                  clusterId: 5f0c2a9e3b7d1846
                  clusterUid: c41d7e09a2b65f38
                  role: leader
                  currentTerm: 3
                  commitIndex: 118
                  lastApplied: 118
                  lastIndex: 118
                  lastTerm: 3
                  revision: 42
                  nextIndex:
                  - 0
                  matchIndex:
                  - 0
                  members:
                  - localhost:8001
                  peers:
                  - node: Node-2
                    nextIndex: 119
                    matchIndex: 118
                store:
                  keys: 1204
                  sizeBytes: 98304
                  quotaBytes: 2147483648
                  isFull: false
                  revision: 42
                  compactedRevision: 12
                  historyRevisions: 30
                  historyBytes: 8192
                  leases: 3
                  watchers: 5
                  formatLevel: 4
                  formatLevelMax: 4
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
  /cluster/load:
    get:
      tags:
      - cluster
      summary: Get the clients, prefixes and keys that cause the most load
      description: Covers REST and the etcd port of all members. Keys and prefixes are named only if the
        caller may read them. Works without a leader, except for users once STALE_RIGHTS_S_MAX has passed.
      operationId: clusterLoad
      parameters:
      - name: limit
        in: query
        required: false
        description: Maximum number of rows in each list.
        schema:
          type: integer
          maximum: 100
          minimum: 1
          default: 20
          format: int64
      responses:
        '200':
          description: The heaviest clients, prefixes and keys, each sorted by `share`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterLoad'
              example:
                members:
                - name: Node-1
                  windowSeconds: 7.2
                  reports: true
                total:
                  requestsPerSecond: 12.5
                  writesPerSecond: 2.0
                  receivedBytesPerSecond: 1000.0
                  sentBytesPerSecond: 9000.0
                  secondsPerSecond: 0.41
                  errorsPerSecond: 0.0
                  watches: 5
                  leases: 3
                  share: 0.93
                  isEstimate: false
                clients:
                - requestsPerSecond: 12.5
                  writesPerSecond: 2.0
                  receivedBytesPerSecond: 1000.0
                  sentBytesPerSecond: 9000.0
                  secondsPerSecond: 0.41
                  errorsPerSecond: 0.0
                  watches: 5
                  leases: 3
                  share: 0.93
                  isEstimate: false
                  user: app
                  address: 10.0.0.7
                  prefix: tenant-a/
                  key: null
                prefixes:
                - requestsPerSecond: 12.5
                  writesPerSecond: 2.0
                  receivedBytesPerSecond: 1000.0
                  sentBytesPerSecond: 9000.0
                  secondsPerSecond: 0.41
                  errorsPerSecond: 0.0
                  watches: 5
                  leases: 3
                  share: 0.93
                  isEstimate: false
                  user: app
                  address: 10.0.0.7
                  prefix: tenant-a/
                  key: null
                keys:
                - requestsPerSecond: 12.5
                  writesPerSecond: 2.0
                  receivedBytesPerSecond: 1000.0
                  sentBytesPerSecond: 9000.0
                  secondsPerSecond: 0.41
                  errorsPerSecond: 0.0
                  watches: 5
                  leases: 3
                  share: 0.93
                  isEstimate: false
                  user: app
                  address: 10.0.0.7
                  prefix: tenant-a/
                  key: null
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /cluster/status:
    get:
      tags:
      - cluster
      summary: Get the health of the cluster
      description: Returns the state of every member, and any health issues. Works without a leader.
      operationId: clusterStatus
      responses:
        '200':
          description: The status of the cluster, as the responding node sees it.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterStatusAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                nodeId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                clusterUid: c41d7e09a2b65f38
                term: 3
                lastContactMs: 12
                isAuthenticated: true
                isJoint: false
                margin: 1
                store:
                  keys: 1204
                  sizeBytes: 98304
                  quotaBytes: 2147483648
                  isFull: false
                  revision: 42
                  compactedRevision: 12
                  historyRevisions: 30
                  historyBytes: 8192
                  leases: 3
                  watchers: 5
                  formatLevel: 4
                  formatLevelMax: 4
                retention:
                - prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                quotas:
                - prefix: shop/
                  bytesMax: 67108864
                  sizeBytes: 8123
                  keys: 17
                  isCounting: false
                members:
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  url: https://node1.kv.example/
                  machine: worker-1
                  zone: eu-west-1a
                  role: voter
                  state: leader
                  answers: true
                  isCutOff: false
                  unreachable:
                  - text
                  marginIfRemoved: 0
                  marginIfPromoted: 1
                  ageMs: 120
                  isAgeLowerBound: false
                  refusal: null
                  mismatches: 0
                  isDiskStalled: false
                  term: 3
                  commitIndex: 118
                  lastApplied: 118
                  lastIndex: 118
                  lag: 0
                  store:
                    keys: 1204
                    sizeBytes: 98304
                    quotaBytes: 2147483648
                    isFull: false
                    reservedBytes: 0
                  syncMs: 1.7
                  memoryBytes: 133000000
                  diskFreeBytes: 9000000000
                  diskSizeBytes: 20000000000
                  release: 0.3.0
                  upMs: 600000
                  recent:
                  - state: leader
                    term: 3
                    ageMs: 13000
                  predecessors:
                  - term: 3
                    name: Node-1
                    ageMs: 13600
                findings:
                - kind: unreachable
                  severity: warning
                  member: Node-3
                  text: text
                  runbook: docs/runbooks/member-down.md
                notices:
                - kind: unreachable
                  severity: warning
                  member: Node-3
                  text: text
                  runbook: docs/runbooks/member-down.md
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
  /cluster/members:
    get:
      tags:
      - cluster
      summary: List the members
      description: Returns at once, and works without a leader. Only the leader knows which members are
        active and how far they lag.
      operationId: clusterMembers
      responses:
        '200':
          description: The current membership on the responding node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                margin: 1
                members:
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
    post:
      tags:
      - cluster
      summary: Add a learner
      description: A learner replicates the log but is not part of the quorum. Start its node, and promote
        it when it has caught up. A node that was removed earlier moves its old data aside automatically.
        Returns 409 if a member has this address.
      operationId: addMember
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MemberBody'
            example:
              address: localhost:8006
        required: true
      responses:
        '201':
          description: The current membership on the responding node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                margin: 1
                members:
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/ChangeUnconfirmed'
  /cluster/members/{id}/drain:
    post:
      tags:
      - cluster
      summary: Move clients away from a node before removing it
      description: Send this to that node; others return 409. During the drain, `/readyz` returns 503
        and each connection is closed after its next response. Requests are still served.
      operationId: drainMember
      parameters:
      - name: id
        in: path
        required: true
        description: 'Id, address or name (SELF_ID) of a member, percent-encoded: `#` is `%23`. An address
          or name that matches several members returns 409.'
        example: Node-3
        schema:
          type: string
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DrainBody'
            example:
              seconds: 30
        required: true
      responses:
        '200':
          description: The current membership on the responding node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                margin: 1
                members:
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/UnknownMember'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/ChangeUnconfirmed'
  /cluster/members/{id}/promote:
    post:
      tags:
      - cluster
      summary: Promote a learner to a voter
      description: Returns after joint consensus has ended, or with 409 if the learner is lagging.
      operationId: promoteMember
      parameters:
      - name: id
        in: path
        required: true
        description: 'Id, address or name (SELF_ID) of a member, percent-encoded: `#` is `%23`. An address
          or name that matches several members returns 409.'
        example: Node-3
        schema:
          type: string
          minLength: 1
      responses:
        '200':
          description: The current membership on the responding node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                margin: 1
                members:
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/UnknownMember'
        '409':
          $ref: '#/components/responses/Conflict'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/ChangeUnconfirmed'
  /cluster/members/{id}:
    delete:
      tags:
      - cluster
      summary: Remove a member
      description: Its node stops serving permanently. A removed leader hands over when the change completes.
        Returns 409 for the last voter, or if the remaining voters would have no quorum.
      operationId: removeMember
      parameters:
      - name: id
        in: path
        required: true
        description: 'Id, address or name (SELF_ID) of a member, percent-encoded: `#` is `%23`. An address
          or name that matches several members returns 409.'
        example: Node-3
        schema:
          type: string
          minLength: 1
      responses:
        '200':
          description: The current membership on the responding node.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                margin: 1
                members:
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/UnknownMember'
        '409':
          $ref: '#/components/responses/Conflict'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/ChangeUnconfirmed'
  /cluster/transfer:
    post:
      tags:
      - cluster
      summary: Transfer leadership
      description: Returns when another node leads. Writes pause for about the duration of one write.
      operationId: transferLeadership
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TransferBody'
            example:
              target: Node-2
        required: false
      responses:
        '200':
          description: The new leader.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeadershipAnswer'
              example:
                isLeader: true
                leaderId: Node-1
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/UnknownMember'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/ChangeUnconfirmed'
  /changes:
    get:
      tags:
      - operations
      summary: Download the changes after a revision
      description: This is the feed of `kvorum backup --follow`, in the binary format that service/kvorum/backup/README.md
        specifies. It includes every write acknowledged before the request. Applications should use `GET
        /watch`.
      operationId: changes
      parameters:
      - name: after
        in: query
        required: false
        description: 'The last revision that the caller has. Default: the current one.'
        schema:
          type: integer
          minimum: 0
          format: int64
      - name: usersIndex
        in: query
        required: false
        description: Omit the users if their last change is at this log index.
        schema:
          type: integer
          minimum: 0
          format: int64
      responses:
        '200':
          description: A batch of changes.
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
              example: text
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '410':
          $ref: '#/components/responses/Compacted'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /compact:
    post:
      tags:
      - operations
      summary: Compact the history
      description: Revisions before `revision` can no longer be read or watched, and leave the histories
        of folders too. They stay in the history of a retained prefix, which `POST /retention/forget`
        erases. Compacting is optional, because the `HISTORY_*` settings limit the history.
      operationId: compact
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CompactBody'
            example:
              keepRevisions: 1000
        required: true
      responses:
        '200':
          description: The history before `compactedRevision` is discarded.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CompactAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                compactedRevision: 9000
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '410':
          $ref: '#/components/responses/Compacted'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /cluster/log:
    get:
      tags:
      - cluster
      summary: Read this node's Raft log
      description: 'Returns one item per command, so several items can have the same `index`. An entry
        that starts a term or changes the membership has `command: null`. A large page ends early; continue
        at `nextFrom`.'
      operationId: clusterLog
      parameters:
      - name: from
        in: query
        required: false
        description: Index of the first entry. A lower value starts at `firstIndex`.
        schema:
          type: integer
          minimum: 1
          default: 1
          format: int64
      - name: limit
        in: query
        required: false
        description: Maximum number of log entries to return.
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
          format: int64
      responses:
        '200':
          description: A page of the log.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterLogAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                entries:
                - index: 118
                  term: 3
                  committed: true
                  command:
                    id: 2a599fd1f6949ec5-1
                    key: colour
                    oldValue:
                      colour: green
                    newValue:
                      colour: green
                    type: set
                firstIndex: 1
                lastIndex: 118
                nextFrom: 101
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
  /snapshot:
    get:
      tags:
      - operations
      summary: Download a backup
      description: The file contains all keys and leases. `kvorum snapshot restore` creates a new cluster
        from it. A response that is shorter than its `Content-Length` is not a valid backup.
      operationId: snapshot
      parameters:
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      responses:
        '200':
          description: A snapshot file.
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
              example: text
          headers:
            Content-Disposition:
              description: A file name.
              schema:
                type: string
              example: attachment; filename="kvorum-118.snapshot"
            Kvorum-Revision:
              description: The backup includes at least this revision.
              schema:
                type: integer
                format: int64
              example: 42
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /retention/forget:
    post:
      tags:
      - operations
      summary: Erase the past values of a key
      description: Discards the retained history of the key's prefix up to the key's last change, and
        compacts the history of the whole store to the present. It does not reach the current value, copies
        in other keys, logs, snapshots or backups.
      operationId: forgetKey
      parameters:
      - name: key
        in: query
        required: true
        description: The key.
        example: shop/secrets/db
        schema:
          type: string
          minLength: 1
      - name: dryRun
        in: query
        required: false
        description: Change nothing, and return what the request would discard.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The declaration that has the key, if any. Only a dry run says what would be discarded.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ForgetAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                retention:
                  prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                revision: 42
                compactedRevision: 9000
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /retention:
    get:
      tags:
      - operations
      summary: List the prefixes that retain their history
      description: Returns only those that the caller may read.
      operationId: listRetention
      parameters:
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The declared prefixes that the caller may read, in order.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RetentionListAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                revision: 42
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - operations
      summary: Retain the history of a prefix
      description: Its history starts now, and is independent of other writes and of compaction. For a
        declared prefix, this replaces both limits. Returns 409 if the prefix overlaps another, or if
        64 are declared.
      operationId: setRetention
      parameters:
      - name: prefix
        in: query
        required: true
        description: The prefix, exactly as declared.
        example: shop/settings/
        schema:
          type: string
          minLength: 1
      - name: dryRun
        in: query
        required: false
        description: Change nothing, and return what the request would discard.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RetentionBody'
            example:
              bytesMax: 16777216
              ageSecondsMax: 31536000
        required: true
      responses:
        '200':
          description: The declaration as it is now, or null if there is none. Only a dry run has `discards`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RetentionAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                retention:
                  prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
        '507':
          $ref: '#/components/responses/Full'
    delete:
      tags:
      - operations
      summary: Stop retaining the history of a prefix
      description: Discards its retained history, and releases its budget. The keys do not change.
      operationId: removeRetention
      parameters:
      - name: prefix
        in: query
        required: true
        description: The prefix, exactly as declared.
        example: shop/settings/
        schema:
          type: string
          minLength: 1
      - name: dryRun
        in: query
        required: false
        description: Change nothing, and return what the request would discard.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The declaration as it is now, or null if there is none. Only a dry run has `discards`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RetentionAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                retention:
                  prefix: shop/settings/
                  bytesMax: 16777216
                  ageSecondsMax: 31536000
                  sizeBytes: 8123
                  changes: 17
                  oldestRevision: 12
                  oldestTimeMs: 1795444269000
                  startReason: declared
                  isShort: false
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/RetentionNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /quotas/check:
    post:
      tags:
      - operations
      summary: Check whether planned writes have room
      description: Applies the quotas of prefixes and of the store to each transaction in turn, and changes
        nothing. It needs permission to read the keys. Other writers can still take the space.
      operationId: checkRoom
      parameters:
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RoomBody'
            example:
              transactions:
              - - key: shop/colour
                  valueBytes: 7
        required: true
      responses:
        '200':
          description: Whether the transactions would have room now.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoomAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                problem: ''
                cursor: kpCQ
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
  /quotas:
    get:
      tags:
      - operations
      summary: List the prefixes that have a quota
      description: Returns only those that the caller may read.
      operationId: listQuotas
      parameters:
      - name: consistency
        in: query
        required: false
        description: '`linearizable` includes every write acknowledged before the request, at the cost
          of a round trip to a quorum. `stale` uses this node''s local state, and works without a leader.'
        schema:
          type: string
          enum:
          - linearizable
          - stale
          default: linearizable
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The prefixes with a quota that the caller may read, in order.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/QuotaListAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - prefix: shop/
                  bytesMax: 67108864
                  sizeBytes: 8123
                  keys: 17
                  isCounting: false
                revision: 42
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
    put:
      tags:
      - operations
      summary: Limit the size of a prefix
      description: A write that would exceed the quota gets 507. The locks and elections whose names start
        with the prefix may take as much again. The quota may be below the present size, and then only
        writes that need no space succeed. Returns 409 if 256 prefixes have a quota.
      operationId: setQuota
      parameters:
      - name: prefix
        in: query
        required: true
        description: The prefix, exactly as declared.
        example: shop/
        schema:
          type: string
          minLength: 1
      - name: dryRun
        in: query
        required: false
        description: Only check the request, and change nothing.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/QuotaBody'
            example:
              bytesMax: 67108864
        required: true
      responses:
        '200':
          description: The quota as it is now, or null if there is none.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/QuotaAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                quota:
                  prefix: shop/
                  bytesMax: 67108864
                  sizeBytes: 8123
                  keys: 17
                  isCounting: false
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '415':
          $ref: '#/components/responses/UnsupportedMediaType'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
    delete:
      tags:
      - operations
      summary: Remove the quota of a prefix
      description: Its keys and its retained history do not change.
      operationId: removeQuota
      parameters:
      - name: prefix
        in: query
        required: true
        description: The prefix, exactly as declared.
        example: shop/
        schema:
          type: string
          minLength: 1
      - name: dryRun
        in: query
        required: false
        description: Only check the request, and change nothing.
        allowEmptyValue: true
        schema:
          type: boolean
          default: false
      - name: Idempotency-Key
        in: header
        required: false
        description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with
          an id that was already used is not applied again. Any node returns the first outcome instead,
          for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response has
          `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of the outcome.
          A different request with that id gets 422.'
        schema:
          type: string
          maxLength: 130
          minLength: 1
      responses:
        '200':
          description: The quota as it is now, or null if there is none.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/QuotaAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                quota:
                  prefix: shop/
                  bytesMax: 67108864
                  sizeBytes: 8123
                  keys: 17
                  isCounting: false
                revision: 42
          headers:
            Idempotent-Replayed:
              description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
              schema:
                type: string
              example: 'true'
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '404':
          $ref: '#/components/responses/QuotaNotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/RequestIdReused'
        '429':
          $ref: '#/components/responses/Overloaded'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NoLeader'
        '504':
          $ref: '#/components/responses/OutcomeUnknown'
  /livez:
    get:
      tags:
      - operations
      summary: Check liveness
      description: Succeeds as long as the event loop is running.
      operationId: livez
      responses:
        '200':
          description: The process is alive.
          content:
            text/plain:
              schema:
                type: string
              example: text
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '500':
          $ref: '#/components/responses/InternalError'
  /metrics:
    get:
      tags:
      - operations
      summary: Get Prometheus metrics
      description: Returns OpenMetrics if the Accept header asks for it. A series that names a prefix
        requires permission to read that prefix, or the role `kvorum:monitor`.
      operationId: metrics
      responses:
        '200':
          description: The metrics of this node.
          content:
            text/plain:
              schema:
                type: string
              example: text
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
  /readyz:
    get:
      tags:
      - operations
      summary: Check readiness
      description: 'For load balancers and readiness probes: whether this node should receive requests.'
      operationId: readyz
      parameters:
      - name: verbose
        in: query
        required: false
        description: If present, with any value, also return the Raft state.
        allowEmptyValue: true
        schema:
          title: Anything
      - name: startWaitMs
        in: query
        required: false
        description: While the node is starting, wait up to this many milliseconds for it to become ready.
        schema:
          type: integer
          maximum: 60000
          minimum: 0
          default: 0
          format: int64
      responses:
        '200':
          description: A leader is known, and this node is caught up.
          content:
            text/plain:
              schema:
                type: string
              example: text
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '500':
          $ref: '#/components/responses/InternalError'
        '503':
          $ref: '#/components/responses/NotReady'
  /:
    get:
      tags:
      - operations
      summary: Get the version and links
      description: Get the version and links.
      operationId: index
      responses:
        '200':
          description: The version of this node, and links to its main routes.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Index'
              example:
                name: kvorum
                version: 0.1.0
                links:
                  swagger: /swagger/index.html
        '400':
          $ref: '#/components/responses/InvalidRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/PermissionDenied'
        '500':
          $ref: '#/components/responses/InternalError'
components:
  schemas:
    AcceptedAnswer:
      title: AcceptedAnswer
      description: The request was accepted. Its outcome will be at `/command/{requestId}`.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
      required:
      - isLeader
      - leaderId
      - requestId
    Acquisition:
      title: Acquisition
      description: A holder or a waiter.
      type: object
      properties:
        lease:
          description: Its lease.
          examples:
          - worker-7
          type: string
        token:
          description: Its fencing token.
          examples:
          - 42
          type: integer
          format: int64
        preview:
          description: The first 200 characters of its value, as JSON text.
          examples:
          - '"w7"'
          type: string
      required:
      - lease
      - token
      - preview
    ApplicationResult:
      title: ApplicationResult
      description: What one release of an application says about a change, as far as the writer may read
        it.
      type: object
      properties:
        state:
          $ref: '#/components/schemas/CheckState'
        name:
          description: Such as `shop v42`, or else `an application`.
          type: string
        prefix:
          $ref: '#/components/schemas/ApplicationResultPrefix'
          description: The prefix that it mirrors.
        host:
          $ref: '#/components/schemas/ApplicationResultHost'
          description: The host of the instance that has answered.
        problems:
          $ref: '#/components/schemas/ApplicationResultProblems'
          description: The invalid fields.
        warnings:
          $ref: '#/components/schemas/ApplicationResultWarnings'
          description: The written keys without effect.
      required:
      - state
      - name
    ApplicationResultHost:
      description: The host of the instance that has answered.
      type: string
      default: ''
    ApplicationResultPrefix:
      description: The prefix that it mirrors.
      type: string
      default: ''
    ApplicationResultProblems:
      description: The invalid fields.
      type: array
      items:
        $ref: '#/components/schemas/Remark'
      default: []
    ApplicationResultWarnings:
      description: The written keys without effect.
      type: array
      items:
        $ref: '#/components/schemas/Remark'
      default: []
    BatchBody:
      title: BatchBody
      description: Writes to apply atomically. The body may have twice VALUE_BYTES_MAX bytes plus 1 MiB.
      type: object
      properties:
        operations:
          description: No two operations may write the same key.
          minItems: 1
          maxItems: 512
          type: array
          items:
            $ref: '#/components/schemas/WriteOperation'
      required:
      - operations
      additionalProperties: false
    BatchAnswer:
      title: BatchAnswer
      description: All operations are committed and applied, at one revision.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        changed:
          description: Number of keys written or deleted.
          examples:
          - 3
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - changed
    ChangesetItem:
      title: ChangesetItem
      description: 'A changeset, with the totals of its changes to the selected keys.


        `firstChange` is from its oldest revision that matches the filters, and so is the time.'
      type: object
      properties:
        changeset:
          description: The revision at which the changeset starts.
          examples:
          - 40
          type: integer
          format: int64
        timeMs:
          description: Unix time of the change in milliseconds, by its leader's clock. Null if the change
            is older than the history, or was made below format level 10.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        author:
          description: '`user`, `admin` (a node''s admin socket), `anonymous`, or `expiry` (of a lease
            or a TTL). Null if `timeMs` is.'
          examples:
          - user
          anyOf:
          - type: string
          - type: 'null'
        user:
          description: The name of the user, if `author` is `user`.
          examples:
          - ann
          anyOf:
          - type: string
          - type: 'null'
        message:
          description: The message of the changeset, if it has one.
          examples:
          - deploy 1a2b
          anyOf:
          - type: string
          - type: 'null'
        added:
          description: The writes that created a key.
          examples:
          - 2
          type: integer
          format: int64
        changed:
          description: The writes that changed a value or a content type.
          examples:
          - 1
          type: integer
          format: int64
        deleted:
          description: The deletions.
          examples:
          - 0
          type: integer
          format: int64
        unchanged:
          description: The writes of the value that a key had.
          examples:
          - 0
          type: integer
          format: int64
        complete:
          description: False if its start is compacted, so the totals may be short.
          type: boolean
        firstChange:
          $ref: '#/components/schemas/KeyChange'
      required:
      - changeset
      - timeMs
      - author
      - user
      - message
      - added
      - changed
      - deleted
      - unchanged
      - complete
      - firstChange
    ChangesetsAnswer:
      title: ChangesetsAnswer
      description: A page of changesets, ordered by `firstChange`, newest first.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        oldestRevision:
          description: The history has all changes after this revision.
          examples:
          - 7
          type: integer
          format: int64
        oldestTimeMs:
          description: Unix time from which the history is complete, if known.
          examples:
          - 1795357869000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        retention:
          description: The declaration that contains all selected keys, if any.
          anyOf:
          - $ref: '#/components/schemas/RetentionItem'
          - type: 'null'
        retainedPrefixes:
          description: Declarations that contain only some selected keys. Their history may be longer.
          type: array
          items:
            type: string
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
        items:
          type: array
          items:
            $ref: '#/components/schemas/ChangesetItem'
        cursor:
          description: Start of the next page, if any.
          examples:
          - '17.0'
          type: string
        oldestAgeMs:
          description: The history reaches back at least this far.
          examples:
          - 86400000
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - oldestRevision
      - oldestTimeMs
      - retention
      - retainedPrefixes
      - items
      - oldestAgeMs
    CheckBody:
      title: CheckBody
      description: Writes to ask the applications about, as in a batch. The body may have 8 MiB.
      type: object
      properties:
        operations:
          description: The last operation on a key counts.
          maxItems: 50000
          type: array
          items:
            $ref: '#/components/schemas/WriteOperation'
      required:
      - operations
      additionalProperties: false
    CheckReport:
      title: CheckReport
      description: The result of asking the running applications about a change.
      type: object
      properties:
        state:
          $ref: '#/components/schemas/CheckState'
        applications:
          $ref: '#/components/schemas/CheckReportApplications'
        followers:
          $ref: '#/components/schemas/CheckReportFollowers'
          description: For `GET /mirrors`. Empty if no mirror follows these keys.
        message:
          $ref: '#/components/schemas/CheckReportMessage'
          description: 'If refused: who rejects the change, and why.'
      required:
      - state
    CheckReportApplications:
      type: array
      items:
        $ref: '#/components/schemas/ApplicationResult'
      default: []
    CheckReportFollowers:
      description: For `GET /mirrors`. Empty if no mirror follows these keys.
      type: string
      default: ''
    CheckReportMessage:
      description: 'If refused: who rejects the change, and why.'
      type: string
      default: ''
    CheckState:
      title: CheckState
      description: 'What the check of a change has found. If applications differ, the first that applies
        counts.


        `refused`: it turns valid settings invalid. `invalid`: the settings are invalid with and without
        it. `unchecked`: an application has not answered in time, or cannot check. `accepted`: the settings
        are valid with it. `skipped`: no application was asked.'
      enum:
      - accepted
      - invalid
      - refused
      - skipped
      - unchecked
    ClaimItem:
      title: ClaimItem
      description: A holder, waiter, leader or candidate.
      type: object
      properties:
        lease:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        token:
          description: Fencing token, which increases with each holder. The protected resource should
            reject a token lower than one it has seen.
          examples:
          - 42
          type: integer
          format: int64
        position:
          description: Position in the queue. 0 is the holder or leader.
          examples:
          - 0
          type: integer
          format: int64
        value:
          description: The JSON value given by the lock waiter or candidate, or null.
          examples:
          - w7
      required:
      - lease
      - token
      - position
      - value
    ClaimAnswer:
      title: ClaimAnswer
      description: A lock waiter or candidate, and its position. Check `held`.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: Name of the lock or election.
          examples:
          - reports/daily
          type: string
        held:
          description: Whether the lease holds the lock or is the leader.
          type: boolean
        lease:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        token:
          description: Fencing token, which increases with each holder. The protected resource should
            reject a token lower than one it has seen.
          examples:
          - 42
          type: integer
          format: int64
        position:
          description: Position in the queue. 0 is the holder or leader.
          examples:
          - 0
          type: integer
          format: int64
        value:
          description: The JSON value given by the lock waiter or candidate, or null.
          examples:
          - w7
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - held
      - lease
      - token
      - position
      - value
    ClusterInfoAnswer:
      title: ClusterInfoAnswer
      description: The state of the responding node.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        info:
          $ref: '#/components/schemas/NodeInfo'
        store:
          $ref: '#/components/schemas/StoreItem'
      required:
      - isLeader
      - leaderId
      - info
      - store
    ClusterLoad:
      title: ClusterLoad
      description: The heaviest clients, prefixes and keys, each sorted by `share`.
      type: object
      properties:
        members:
          type: array
          items:
            $ref: '#/components/schemas/LoadMemberItem'
        total:
          $ref: '#/components/schemas/LoadRates'
        clients:
          type: array
          items:
            $ref: '#/components/schemas/LoadItem'
        prefixes:
          type: array
          items:
            $ref: '#/components/schemas/LoadItem'
        keys:
          type: array
          items:
            $ref: '#/components/schemas/LoadItem'
      required:
      - members
      - total
      - clients
      - prefixes
      - keys
    ClusterLogAnswer:
      title: ClusterLogAnswer
      description: A page of the log.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        entries:
          type: array
          items:
            $ref: '#/components/schemas/LogItem'
        firstIndex:
          description: First log index. Earlier entries are in a snapshot.
          examples:
          - 1
          type: integer
          format: int64
        lastIndex:
          description: Last log index on this node.
          examples:
          - 118
          type: integer
          format: int64
        nextFrom:
          description: '`from` of the next page, or null on the last page.'
          examples:
          - 101
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - isLeader
      - leaderId
      - entries
      - firstIndex
      - lastIndex
      - nextFrom
    ClusterStatusAnswer:
      title: ClusterStatusAnswer
      description: The status of the cluster, as the responding node sees it.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        nodeId:
          description: SELF_ID of the responding node.
          examples:
          - Node-1
          type: string
        clusterId:
          description: Id of the cluster.
          examples:
          - 5f0c2a9e3b7d1846
          type: string
        clusterUid:
          description: Random id, which differs if the cluster is created again, and survives a restore.
            Empty until the cluster has recorded it.
          examples:
          - c41d7e09a2b65f38
          type: string
        term:
          description: Raft term.
          examples:
          - 3
          type: integer
          format: int64
        lastContactMs:
          description: Milliseconds since this node last heard from a leader. 0 on the leader, and null
            if there has been no contact since the node started.
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        isAuthenticated:
          description: Whether this request was made as a user.
          examples:
          - true
          type: boolean
        isJoint:
          description: Whether the voters are changing, under joint consensus.
          examples:
          - false
          type: boolean
        margin:
          description: How many voters can fail while the others can still elect a leader, given the links
            that work. Negative if too few are healthy and connected already.
          examples:
          - 1
          type: integer
          format: int64
        store:
          $ref: '#/components/schemas/StoreItem'
        retention:
          description: The prefixes that retain their history, if the caller may read them.
          type: array
          items:
            $ref: '#/components/schemas/RetentionItem'
        quotas:
          description: The prefixes with a quota that the caller may read.
          type: array
          items:
            $ref: '#/components/schemas/QuotaItem'
        members:
          type: array
          items:
            $ref: '#/components/schemas/MemberStatusItem'
        findings:
          description: Health issues, most severe first.
          type: array
          items:
            $ref: '#/components/schemas/FindingItem'
        notices:
          description: Recent repairs and restores, and expiring credentials. They are not health issues.
          type: array
          items:
            $ref: '#/components/schemas/FindingItem'
      required:
      - isLeader
      - leaderId
      - nodeId
      - clusterId
      - clusterUid
      - term
      - lastContactMs
      - isAuthenticated
      - isJoint
      - margin
      - store
      - retention
      - quotas
      - members
      - findings
      - notices
    CommandInfo:
      title: CommandInfo
      description: The outcome of a request. The key's revisions are present for a read that found it.
      type: object
      properties:
        found:
          description: Whether the outcome is known.
          type: boolean
        value:
          description: The value that was read. Null for writes and non-JSON values.
        valueBase64:
          description: A non-JSON value in base64. Replaces `value`.
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of a non-JSON value.
          examples:
          - image/png
          type: string
        message:
          description: '`success`, or the reason for the failure: `key not found`, `old value does not
            match`, `key "K" doesn''t exist`.'
          examples:
          - success
          type: string
        success:
          description: Whether the command succeeded.
          type: boolean
        changed:
          description: Number of keys written or deleted. A transaction that ran `else` may have changed
            keys although `success` is false.
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Number of writes since the key was created, starting at 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease that the key is attached to, if any.
          examples:
          - worker-7
          type: string
      required:
      - found
      - value
      - message
      - success
    CommandAnswer:
      title: CommandAnswer
      description: The outcome of a request, if it is known.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        info:
          $ref: '#/components/schemas/CommandInfo'
      required:
      - isLeader
      - leaderId
      - info
    CompactBody:
      title: CompactBody
      description: The history to keep. Give exactly one of the two fields.
      type: object
      properties:
        revision:
          description: Oldest revision to keep.
          examples:
          - 9000
          minimum: 1
          type: integer
          format: int64
        keepRevisions:
          description: Number of past revisions to keep.
          examples:
          - 1000
          minimum: 0
          type: integer
          format: int64
      required: []
      additionalProperties: false
    CompactAnswer:
      title: CompactAnswer
      description: The history before `compactedRevision` is discarded.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        compactedRevision:
          description: Oldest revision that can be read.
          examples:
          - 9000
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - compactedRevision
    Compare:
      title: Compare
      description: 'A condition on the keys selected by `key`, by `prefix`, or by `start` and `end`.


        For a range, it must be true of every key in the range; `exists` with `value` false requires an
        empty range. A missing key has version 0 and revisions 0.'
      type: object
      properties:
        key:
          description: 'The key: at most KEY_BYTES_MAX bytes.'
          examples:
          - colour
          minLength: 1
          type: string
        prefix:
          description: Select keys with this prefix, or all if empty.
          type: string
        start:
          description: First key of the range, inclusive.
          type: string
        end:
          description: End of the range, exclusive.
          type: string
        target:
          description: The property to compare.
          enum:
          - value
          - version
          - createRevision
          - modRevision
          - lease
          - exists
          type: string
        op:
          $ref: '#/components/schemas/CompareOp'
          description: JSON values are equal as in compare-and-set. `<` and `>` can be true only for two
            numbers or two strings. `lease` and `exists` support only `=` and `!=`.
        value:
          description: Any JSON for target `value`, an integer for `version` and revisions, an id or an
            empty string for `lease`, and true (the default) or false for `exists`.
        valueBase64:
          description: Bytes in padded base64. Replaces `value`.
          pattern: ^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$
          type: string
      required:
      - target
      additionalProperties: false
    CompareOp:
      description: JSON values are equal as in compare-and-set. `<` and `>` can be true only for two numbers
        or two strings. `lease` and `exists` support only `=` and `!=`.
      enum:
      - '='
      - '!='
      - <
      - '>'
      type: string
      default: '='
    CountAnswer:
      title: CountAnswer
      description: 'With `countOnly`: the size of a range.'
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        count:
          description: Number of keys in the range at `revision`.
          examples:
          - 1200
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - count
      - revision
    DeleteOperation:
      title: DeleteOperation
      description: 'Delete the keys selected by `key`, by `prefix`, by `start` and `end`, or by `all`.


        Empty strings are rejected. Omit `start` or `end` to select all earlier or later keys.'
      type: object
      properties:
        key:
          description: 'The key: at most KEY_BYTES_MAX bytes.'
          examples:
          - colour
          minLength: 1
          type: string
        prefix:
          description: Select keys with this prefix.
          type: string
        start:
          description: First key of the range, inclusive.
          type: string
        end:
          description: End of the range, exclusive.
          type: string
        all:
          $ref: '#/components/schemas/DeleteOperationAll'
          description: Select every key.
        limit:
          description: Delete at most this many keys.
          minimum: 1
          maximum: 10000
          type: integer
          format: int64
      required: []
      additionalProperties: false
    DeleteOperationAll:
      description: Select every key.
      type: boolean
      default: false
    Discards:
      title: Discards
      description: The retained changes that a request would discard, which are the oldest of their prefix.
      type: object
      properties:
        changes:
          description: Number of changes.
          examples:
          - 5
          type: integer
          format: int64
        sizeBytes:
          description: Their size.
          examples:
          - 2048
          type: integer
          format: int64
        untilRevision:
          description: The last revision among them, if any.
          examples:
          - 17
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        untilTimeMs:
          description: Its Unix time, if known.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - changes
      - sizeBytes
      - untilRevision
      - untilTimeMs
    DoneAnswer:
      title: DoneAnswer
      description: The change is in effect on every node.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
      required:
      - isLeader
      - leaderId
      - requestId
    DrainBody:
      title: DrainBody
      description: The duration of a drain.
      type: object
      properties:
        seconds:
          description: 0 ends the drain.
          examples:
          - 30
          minimum: 0
          maximum: 3600
          type: number
          format: double
      required:
      - seconds
      additionalProperties: false
    ElectionAnswer:
      title: ElectionAnswer
      description: The leader of an election, and the other candidates in order.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: Name of the lock or election.
          examples:
          - reports/daily
          type: string
        leader:
          anyOf:
          - $ref: '#/components/schemas/ClaimItem'
          - type: 'null'
        queue:
          type: array
          items:
            $ref: '#/components/schemas/ClaimItem'
        more:
          description: Whether more items follow this page.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - leader
      - queue
      - more
    EndedAnswer:
      title: EndedAnswer
      description: The tokens are revoked on every node.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        ended:
          description: Number of tokens revoked. Absent if the request is a retry.
          examples:
          - 1
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
    FindingItem:
      title: FindingItem
      description: A health issue that needs an operator's attention.
      type: object
      properties:
        kind:
          description: Machine-readable type.
          examples:
          - unreachable
          type: string
        severity:
          description: '`critical`, `warning` or, in `notices`, `notice`.'
          examples:
          - warning
          type: string
        member:
          description: The member that it concerns. Empty for the cluster.
          examples:
          - Node-3
          type: string
        text:
          description: Human-readable description.
          type: string
        runbook:
          description: Path of the runbook.
          examples:
          - docs/runbooks/member-down.md
          type: string
      required:
      - kind
      - severity
      - member
      - text
      - runbook
    FolderItem:
      title: FolderItem
      description: A group of keys that share a prefix.
      type: object
      properties:
        prefix:
          description: The shared prefix, including the delimiter.
          examples:
          - config/app/
          type: string
        keys:
          description: Number of keys with this prefix.
          examples:
          - 1204
          type: integer
          format: int64
        offset:
          description: Position of the first of them in the requested range.
          examples:
          - 17
          type: integer
          format: int64
      required:
      - prefix
      - keys
      - offset
    ForgetAnswer:
      title: ForgetAnswer
      description: The declaration that has the key, if any. Only a dry run says what would be discarded.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        retention:
          anyOf:
          - $ref: '#/components/schemas/RetentionItem'
          - type: 'null'
        discards:
          $ref: '#/components/schemas/Discards'
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        compactedRevision:
          description: Oldest revision that can be read.
          examples:
          - 9000
          type: integer
          format: int64
        discardedRevisions:
          description: Number of revisions that the store's history would lose.
          examples:
          - 30
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - retention
      - revision
      - compactedRevision
    GetOperation:
      title: GetOperation
      description: Read the keys selected by `key`, by `prefix`, or by `start` and `end`.
      type: object
      properties:
        key:
          description: 'The key: at most KEY_BYTES_MAX bytes.'
          examples:
          - colour
          minLength: 1
          type: string
        prefix:
          description: Select keys with this prefix, or all if empty.
          type: string
        start:
          description: First key of the range, inclusive.
          type: string
        end:
          description: End of the range, exclusive.
          type: string
        limit:
          $ref: '#/components/schemas/GetOperationLimit'
          description: Return at most this many keys. The limits of one branch may add up to 10,000.
      required: []
      additionalProperties: false
    GetOperationLimit:
      description: Return at most this many keys. The limits of one branch may add up to 10,000.
      minimum: 1
      maximum: 10000
      default: 100
      type: integer
      format: int64
    GrantBody:
      title: GrantBody
      description: A new lease. Without `id`, the node generates one.
      type: object
      properties:
        ttlSeconds:
          description: Time to live, from 1 second to 365 days. May be fractional.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        id:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
      required:
      - ttlSeconds
      additionalProperties: false
    GrantAnswer:
      title: GrantAnswer
      description: The lease was granted.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live, from 1 second to 365 days. May be fractional.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - ttlSeconds
      - revision
    GroupKind:
      title: GroupKind
      description: 'What the instances of a group can do.


        `checking` ones can refuse a write, and `plain` ones cannot. A release is `unasked` if it has
        no instances, but runs or may run: its client or its node is older than 0.18.0, or its streams
        were rejected. It has `ended` if it has accepted the awaited write, and no longer runs.'
      enum:
      - checking
      - ended
      - plain
      - unasked
    HeldQueue:
      title: HeldQueue
      description: A lock, semaphore or election, with its holders and its first waiters, in order.
      type: object
      properties:
        kind:
          enum:
          - election
          - lock
          - semaphore
        name:
          description: Its name.
          examples:
          - reports/daily
          type: string
        holders:
          type: array
          items:
            $ref: '#/components/schemas/Acquisition'
        waiters:
          type: array
          items:
            $ref: '#/components/schemas/Acquisition'
        waiting:
          description: Number of waiters, of which at most 20 are listed.
          examples:
          - 0
          type: integer
          format: int64
      required:
      - kind
      - name
      - holders
      - waiters
      - waiting
    HistoryItem:
      title: HistoryItem
      description: One write or deletion of a key.
      type: object
      properties:
        revision:
          description: Revision of the change.
          examples:
          - 42
          type: integer
          format: int64
        deleted:
          description: Whether the key was deleted. If so, there is no value.
          type: boolean
        timeMs:
          description: Unix time of the change in milliseconds, by its leader's clock. Null if the change
            is older than the history, or was made below format level 10.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        author:
          description: '`user`, `admin` (a node''s admin socket), `anonymous`, or `expiry` (of a lease
            or a TTL). Null if `timeMs` is.'
          examples:
          - user
          anyOf:
          - type: string
          - type: 'null'
        user:
          description: The name of the user, if `author` is `user`.
          examples:
          - ann
          anyOf:
          - type: string
          - type: 'null'
        changeset:
          description: The changeset of the change. Null if the change is older than the history.
          examples:
          - 40
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        message:
          description: The message of the changeset, if it has one.
          examples:
          - deploy 1a2b
          anyOf:
          - type: string
          - type: 'null'
        ageMs:
          description: Milliseconds since the change. Without `timeMs`, this excludes time when all nodes
            were down. Null if the time has been compacted.
          examples:
          - 120000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: A non-JSON value in base64. Replaces `value`.
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of a non-JSON value.
          examples:
          - image/png
          type: string
        preview:
          description: 'With `preview`: the first characters of the value, which is omitted. Absent if
            the value is not text.'
          examples:
          - '{"colour":"gre'
          type: string
        sizeBytes:
          description: 'With `preview`: the size of the whole value.'
          examples:
          - 18
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Number of writes since the key was created, starting at 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease that the key is attached to, if any.
          examples:
          - worker-7
          type: string
      required:
      - revision
      - deleted
      - timeMs
      - author
      - user
      - changeset
      - message
      - ageMs
    HistoryAnswer:
      title: HistoryAnswer
      description: The changes of a key, newest first.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        oldestRevision:
          description: The history has all changes after this revision.
          examples:
          - 7
          type: integer
          format: int64
        oldestTimeMs:
          description: Unix time from which the history is complete, if known.
          examples:
          - 1795357869000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        retention:
          description: The declaration that contains all selected keys, if any.
          anyOf:
          - $ref: '#/components/schemas/RetentionItem'
          - type: 'null'
        retainedPrefixes:
          description: Declarations that contain only some selected keys. Their history may be longer.
          type: array
          items:
            type: string
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
        items:
          type: array
          items:
            $ref: '#/components/schemas/HistoryItem'
        more:
          description: Whether older changes exist. Pass the last `revision` as `before`.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - oldestRevision
      - oldestTimeMs
      - retention
      - retainedPrefixes
      - items
      - more
    HolderReleaseAnswer:
      title: HolderReleaseAnswer
      description: The acquisition was released.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
    HoldersAnswer:
      title: HoldersAnswer
      description: A page of elections, followed by locks and semaphores, ordered by percent-encoded name.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/HeldQueue'
        cursor:
          description: Continues the listing. It is null on the last page.
          examples:
          - null
          anyOf:
          - type: string
          - type: 'null'
      required:
      - isLeader
      - leaderId
      - requestId
      - items
      - cursor
    IncrementAnswer:
      title: IncrementAnswer
      description: The increment is committed and applied.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        key:
          description: The key.
          examples:
          - visits
          type: string
        value:
          description: The value that this request stored.
          examples:
          - 8
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - key
      - value
      - revision
    Index:
      title: Index
      description: The version of this node, and links to its main routes.
      type: object
      properties:
        name:
          description: Product name.
          examples:
          - kvorum
          type: string
        version:
          description: Version of kvorum.
          examples:
          - 0.1.0
          type: string
        links:
          description: Paths by name.
          examples:
          - swagger: /swagger/index.html
          type: object
          additionalProperties:
            type: string
      required:
      - name
      - version
      - links
    Instance:
      title: Instance
      description: One running mirror. It reports its host, process and file itself.
      type: object
      properties:
        state:
          $ref: '#/components/schemas/InstanceState'
        revision:
          description: The revision of the settings in force, or 0.
          type: integer
          format: int64
        user:
          type: string
        host:
          type: string
        pid:
          type: integer
          format: int64
        file:
          $ref: '#/components/schemas/InstanceFile'
          description: The file of a `kvorum mirror`.
        problem:
          $ref: '#/components/schemas/InstanceProblem'
          description: 'If it is stuck: the reason.'
        sinceMs:
          $ref: '#/components/schemas/InstanceSinceMs'
          description: 'If it is stuck or stale: since when, in Unix milliseconds.'
      required:
      - state
      - revision
      - user
      - host
      - pid
    InstanceFile:
      description: The file of a `kvorum mirror`.
      type: string
      default: ''
    InstanceProblem:
      description: 'If it is stuck: the reason.'
      type: string
      default: ''
    InstanceSinceMs:
      description: 'If it is stuck or stale: since when, in Unix milliseconds.'
      type: integer
      default: 0
      format: int64
    InstanceState:
      title: InstanceState
      description: 'How far an instance is with the settings.


        It has them if it is `inForce`. It is on its way if it is `pending` or `working`. It has reported
        why it is stuck with `rejects`, `cannotCheck`, `cannotWrite` or `reloadFails`. It is stale if
        it is `silent`, or has `noAccess` any more.'
      enum:
      - cannotCheck
      - cannotWrite
      - inForce
      - noAccess
      - pending
      - rejects
      - reloadFails
      - silent
      - working
    KeepAliveAnswer:
      title: KeepAliveAnswer
      description: The lease was renewed.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live, from 1 second to 365 days. May be fractional.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        remainingSeconds:
          description: Seconds until it expires, as this node estimates.
          examples:
          - 7.5
          type: number
          format: double
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - ttlSeconds
      - remainingSeconds
    KeyChange:
      title: KeyChange
      description: One write or deletion. `old` is null if the key was created, and `new` if it was deleted.
      type: object
      properties:
        revision:
          description: Revision of the change.
          examples:
          - 42
          type: integer
          format: int64
        key:
          description: The key.
          examples:
          - colour
          type: string
        old:
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
        new:
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
        unchanged:
          description: Whether the write kept the key's bytes and content type, also with `preview`.
          type: boolean
        timeMs:
          description: Unix time of the change in milliseconds, by its leader's clock. Null if the change
            is older than the history, or was made below format level 10.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        author:
          description: '`user`, `admin` (a node''s admin socket), `anonymous`, or `expiry` (of a lease
            or a TTL). Null if `timeMs` is.'
          examples:
          - user
          anyOf:
          - type: string
          - type: 'null'
        user:
          description: The name of the user, if `author` is `user`.
          examples:
          - ann
          anyOf:
          - type: string
          - type: 'null'
        changeset:
          description: The revision at which the change's changeset starts.
          examples:
          - 40
          type: integer
          format: int64
        message:
          description: The message of the changeset, if it has one.
          examples:
          - deploy 1a2b
          anyOf:
          - type: string
          - type: 'null'
        ageMs:
          description: The change is at least this many milliseconds old.
          examples:
          - 120000
          type: integer
          format: int64
        ageMaxMs:
          description: It is at most this old. With `timeMs`, this equals `ageMs`. Without it, this is
            null if the node has started since the change.
          examples:
          - 120000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - revision
      - key
      - old
      - new
      - unchanged
      - timeMs
      - author
      - user
      - changeset
      - message
      - ageMs
      - ageMaxMs
    KeyChangesAnswer:
      title: KeyChangesAnswer
      description: A page of the changes of a range, newest revision first.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        oldestRevision:
          description: The history has all changes after this revision.
          examples:
          - 7
          type: integer
          format: int64
        oldestTimeMs:
          description: Unix time from which the history is complete, if known.
          examples:
          - 1795357869000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        retention:
          description: The declaration that contains all selected keys, if any.
          anyOf:
          - $ref: '#/components/schemas/RetentionItem'
          - type: 'null'
        retainedPrefixes:
          description: Declarations that contain only some selected keys. Their history may be longer.
          type: array
          items:
            type: string
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
        items:
          type: array
          items:
            $ref: '#/components/schemas/KeyChange'
        cursor:
          description: Start of the next page, if any.
          examples:
          - '17.0'
          type: string
        oldestAgeMs:
          description: The history reaches back at least this far.
          examples:
          - 86400000
          type: integer
          format: int64
        complete:
          description: 'With `changeset`: whether the history has all of its changes.'
          type: boolean
        hidden:
          description: 'With `changeset`: how many keys this page omits for lack of permission.'
          examples:
          - 0
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - oldestRevision
      - oldestTimeMs
      - retention
      - retainedPrefixes
      - items
      - oldestAgeMs
    KeyValue:
      title: KeyValue
      description: A key with `value`, or with `valueBase64` and `contentType`. `keysOnly` omits both.
      type: object
      properties:
        key:
          description: The key.
          examples:
          - colour
          type: string
        keyBase64:
          description: The bytes of a key that is not UTF-8, which only the etcd API can read and write.
            `key` shows invalid bytes as `\xff`, so it may be ambiguous.
          examples:
          - dXBfL/8=
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: A non-JSON value in base64. Replaces `value`.
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of a non-JSON value.
          examples:
          - image/png
          type: string
        preview:
          description: 'With `preview`: the first characters of the value, which is omitted. Absent if
            the value is not text.'
          examples:
          - '{"colour":"gre'
          type: string
        sizeBytes:
          description: 'With `preview`: the size of the whole value.'
          examples:
          - 18
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Number of writes since the key was created, starting at 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease that the key is attached to, if any.
          examples:
          - worker-7
          type: string
      required:
      - key
      - createRevision
      - modRevision
      - version
    KeysDeletedAnswer:
      title: KeysDeletedAnswer
      description: The result of deleting a range.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        deleted:
          description: Number of keys deleted.
          examples:
          - 3
          type: integer
          format: int64
        more:
          description: 'With `limit`: whether keys remain in the range.'
          type: boolean
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - deleted
      - more
      - revision
    KeysAnswer:
      title: KeysAnswer
      description: A page of keys in order, as of `revision`.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        more:
          description: Whether more items follow this page.
          type: boolean
        cursor:
          description: Pass this as `cursor` to get the next page.
          examples:
          - lQEqksQGdXNlcnPCxAE
          type: string
        count:
          description: 'With `offset`: the number of keys in the range.'
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - items
      - more
      - revision
    LeaderEvent:
      title: LeaderEvent
      description: The data of a `leader` event.
      type: object
      properties:
        name:
          description: Name of the lock or election.
          examples:
          - reports/daily
          type: string
        leader:
          anyOf:
          - $ref: '#/components/schemas/ClaimItem'
          - type: 'null'
      required:
      - name
      - leader
    LeadershipAnswer:
      title: LeadershipAnswer
      description: The new leader.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
      required:
      - isLeader
      - leaderId
    LeaseItem:
      title: LeaseItem
      description: A lease in a list.
      type: object
      properties:
        id:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live, from 1 second to 365 days. May be fractional.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        remainingSeconds:
          description: Seconds until it expires, as this node estimates.
          examples:
          - 7.5
          type: number
          format: double
        keyCount:
          description: Number of attached keys.
          examples:
          - 3
          type: integer
          format: int64
        owner:
          description: User that granted it. Absent if that is unknown or anonymous.
          examples:
          - shop
          type: string
      required:
      - id
      - ttlSeconds
      - remainingSeconds
      - keyCount
    LeaseAnswer:
      title: LeaseAnswer
      description: A lease.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live, from 1 second to 365 days. May be fractional.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        remainingSeconds:
          description: Seconds until it expires, as this node estimates.
          examples:
          - 7.5
          type: number
          format: double
        keyCount:
          description: Number of attached keys.
          examples:
          - 3
          type: integer
          format: int64
        owner:
          description: User that granted it. Absent if that is unknown or anonymous.
          examples:
          - shop
          type: string
        keys:
          description: 'With `keys=true`: the first 10,000 keys.'
          type: array
          items:
            type: string
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - ttlSeconds
      - remainingSeconds
      - keyCount
    LeasesAnswer:
      title: LeasesAnswer
      description: A page of leases, ordered by id.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        leases:
          type: array
          items:
            $ref: '#/components/schemas/LeaseItem'
        more:
          description: Whether more items follow this page.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - leases
      - more
    LevelAnswer:
      title: LevelAnswer
      description: 'With `delimiter`: a page of the keys and folders directly below a prefix.'
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          description: The keys. Absent with `countOnly`.
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        folders:
          description: The folders, in order.
          type: array
          items:
            $ref: '#/components/schemas/FolderItem'
        count:
          description: Number of keys below the prefix, including folders' keys.
          examples:
          - 1221
          type: integer
          format: int64
        more:
          description: Whether more items follow this page.
          type: boolean
        cursor:
          description: Pass this as `cursor` to get the next page.
          examples:
          - lQEqksQGdXNlcnPCxAE
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - folders
      - count
      - more
      - revision
    ListKeysAnswer:
      title: ListKeysAnswer
      description: 'One of these, depending on the parameters:


        - A page of keys in order, as of `revision`. Always has `isLeader`, `leaderId`, `requestId`, `items`,
        `more`, `revision`.

        - With `delimiter`: a page of the keys and folders directly below a prefix. Always has `isLeader`,
        `leaderId`, `requestId`, `folders`, `count`, `more`, `revision`.

        - With `countOnly`: the size of a range. Always has `isLeader`, `leaderId`, `requestId`, `count`,
        `revision`.'
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        more:
          description: Whether more items follow this page.
          type: boolean
        cursor:
          description: Pass this as `cursor` to get the next page.
          examples:
          - lQEqksQGdXNlcnPCxAE
          type: string
        count:
          examples:
          - 1200
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
        folders:
          description: The folders, in order.
          type: array
          items:
            $ref: '#/components/schemas/FolderItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      x-variants:
      - $ref: '#/components/schemas/KeysAnswer'
      - $ref: '#/components/schemas/LevelAnswer'
      - $ref: '#/components/schemas/CountAnswer'
    ListedChangeset:
      title: ListedChangeset
      description: A changeset that has written keys below a verdict's prefix.
      type: object
      properties:
        number:
          description: What to pass to a revert.
          type: integer
          format: int64
        keys:
          description: The first of those keys.
          type: array
          items:
            type: string
        keyCount:
          description: How many of them there are.
          type: integer
          format: int64
        message:
          $ref: '#/components/schemas/ListedChangesetMessage'
        user:
          $ref: '#/components/schemas/ListedChangesetUser'
          description: Its author, if that is a user.
      required:
      - number
      - keys
      - keyCount
    ListedChangesetMessage:
      type: string
      default: ''
    ListedChangesetUser:
      description: Its author, if that is a user.
      type: string
      default: ''
    LoadItem:
      title: LoadItem
      description: 'The load of a client, prefix or key.


        A client''s row names its heaviest prefix, and the other rows name their heaviest client. Keys
        and prefixes are text for display, with control characters and invalid UTF-8 escaped.'
      type: object
      properties:
        requestsPerSecond:
          description: Completed requests.
          examples:
          - 12.5
          type: number
          format: double
        writesPerSecond:
          description: Those of them that write.
          examples:
          - 2.0
          type: number
          format: double
        receivedBytesPerSecond:
          description: Size of request bodies.
          examples:
          - 1000.0
          type: number
          format: double
        sentBytesPerSecond:
          description: Size of responses and watch events.
          examples:
          - 9000.0
          type: number
          format: double
        secondsPerSecond:
          description: Server time from request to response, without waits for locks.
          examples:
          - 0.41
          type: number
          format: double
        errorsPerSecond:
          description: Failed requests, except missing keys and failed conditions.
          examples:
          - 0.0
          type: number
          format: double
        watches:
          description: Open watches.
          examples:
          - 5
          type: integer
          format: int64
        leases:
          description: Live leases. After a restart, their address is `unknown`.
          examples:
          - 3
          type: integer
          format: int64
        share:
          description: The largest share of the cluster's requests, writes, bytes, time, watches or leases,
            from 0 to 1. It is lower if the cluster has little of that load.
          examples:
          - 0.93
          type: number
          format: double
        shareOf:
          $ref: '#/components/schemas/LoadItemShareOf'
          description: The field that `share` refers to.
        isEstimate:
          description: Whether the figures come from a sample.
          examples:
          - false
          type: boolean
        user:
          description: User name, or empty if unauthenticated.
          examples:
          - app
          type: string
        address:
          description: IP address of the client.
          examples:
          - 10.0.0.7
          type: string
        prefix:
          description: One or two levels of folders. Empty if there is none, and null if the caller may
            not read all keys in it.
          examples:
          - tenant-a/
          anyOf:
          - type: string
          - type: 'null'
        key:
          description: Null except in `keys`, and if the caller may not read it.
          examples:
          - null
          anyOf:
          - type: string
          - type: 'null'
      required:
      - requestsPerSecond
      - writesPerSecond
      - receivedBytesPerSecond
      - sentBytesPerSecond
      - secondsPerSecond
      - errorsPerSecond
      - watches
      - leases
      - share
      - isEstimate
      - user
      - address
      - prefix
      - key
    LoadItemShareOf:
      description: The field that `share` refers to.
      examples:
      - watches
      type: string
      default: ''
    LoadMemberItem:
      title: LoadMemberItem
      description: A member's part in the figures.
      type: object
      properties:
        name:
          description: Its SELF_ID.
          examples:
          - Node-1
          type: string
        windowSeconds:
          description: The period that its rates cover.
          examples:
          - 7.2
          type: number
          format: double
        reports:
          description: 'False if its load is missing: it is down or stalled.'
          type: boolean
      required:
      - name
      - windowSeconds
      - reports
    LoadRates:
      title: LoadRates
      description: The load of the last 5 to 10 seconds, summed over the members that reported.
      type: object
      properties:
        requestsPerSecond:
          description: Completed requests.
          examples:
          - 12.5
          type: number
          format: double
        writesPerSecond:
          description: Those of them that write.
          examples:
          - 2.0
          type: number
          format: double
        receivedBytesPerSecond:
          description: Size of request bodies.
          examples:
          - 1000.0
          type: number
          format: double
        sentBytesPerSecond:
          description: Size of responses and watch events.
          examples:
          - 9000.0
          type: number
          format: double
        secondsPerSecond:
          description: Server time from request to response, without waits for locks.
          examples:
          - 0.41
          type: number
          format: double
        errorsPerSecond:
          description: Failed requests, except missing keys and failed conditions.
          examples:
          - 0.0
          type: number
          format: double
        watches:
          description: Open watches.
          examples:
          - 5
          type: integer
          format: int64
        leases:
          description: Live leases. After a restart, their address is `unknown`.
          examples:
          - 3
          type: integer
          format: int64
        share:
          description: The largest share of the cluster's requests, writes, bytes, time, watches or leases,
            from 0 to 1. It is lower if the cluster has little of that load.
          examples:
          - 0.93
          type: number
          format: double
        shareOf:
          $ref: '#/components/schemas/LoadRatesShareOf'
          description: The field that `share` refers to.
        isEstimate:
          description: Whether the figures come from a sample.
          examples:
          - false
          type: boolean
      required:
      - requestsPerSecond
      - writesPerSecond
      - receivedBytesPerSecond
      - sentBytesPerSecond
      - secondsPerSecond
      - errorsPerSecond
      - watches
      - leases
      - share
      - isEstimate
    LoadRatesShareOf:
      description: The field that `share` refers to.
      examples:
      - watches
      type: string
      default: ''
    LockBody:
      title: LockBody
      description: A lock or campaign request. Give an existing `lease`, or `ttlSeconds` to create one.
      type: object
      properties:
        lease:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live, from 1 second to 365 days. May be fractional.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        value:
          description: Any JSON value.
          examples:
          - colour: green
        waitSeconds:
          $ref: '#/components/schemas/LockBodyWaitSeconds'
          description: How long to wait to become the holder. After that, the waiter stays queued while
            its lease lives, and repeating the request with that lease keeps its position. A new lease
            is renewed during the wait.
        queue:
          $ref: '#/components/schemas/LockBodyQueue'
          description: If false, return 409 instead of joining the queue.
      required: []
      additionalProperties: false
    LockBodyQueue:
      description: If false, return 409 instead of joining the queue.
      type: boolean
      default: true
    LockBodyWaitSeconds:
      description: How long to wait to become the holder. After that, the waiter stays queued while its
        lease lives, and repeating the request with that lease keeps its position. A new lease is renewed
        during the wait.
      minimum: 0
      maximum: 60
      type: number
      default: 0
      format: double
    LockAnswer:
      title: LockAnswer
      description: The holder of a lock, and its waiters in order.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: Name of the lock or election.
          examples:
          - reports/daily
          type: string
        holder:
          anyOf:
          - $ref: '#/components/schemas/ClaimItem'
          - type: 'null'
        queue:
          type: array
          items:
            $ref: '#/components/schemas/ClaimItem'
        more:
          description: Whether more items follow this page.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - holder
      - queue
      - more
    LogCommand:
      title: LogCommand
      description: A command in the log. Values that do not apply to its type are null.
      type: object
      properties:
        id:
          description: Request id of the command.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        key:
          description: The key that it writes, or empty.
          examples:
          - colour
          type: string
        subKey:
          $ref: '#/components/schemas/LogCommandSubKey'
          description: Always empty.
        oldValue:
          description: Any JSON value.
          examples:
          - colour: green
        newValue:
          description: Any JSON value.
          examples:
          - colour: green
        type:
          description: '`set`, `compare_and_set` or `delete`. For all other types, `newValue` is an object
            with the details: `put` (with a lease, TTL or content type), `txn`, `increment`, `lease_grant`,
            `lease_keepalive`, `lease_revoke`, `compact`, `set_retention`, `remove_retention`, `forget_key`,
            `introduce` (the SELF_ID and data directory id of the member `key`), `advertise` (its client
            address) and `progress` (the term and log index that each member has reached).'
          examples:
          - set
          type: string
      required:
      - id
      - key
      - oldValue
      - newValue
      - type
    LogCommandSubKey:
      description: Always empty.
      examples:
      - ''
      type: string
      default: ''
    LogItem:
      title: LogItem
      description: A command and its log entry. An entry can contain many commands.
      type: object
      properties:
        index:
          description: Index of the log entry.
          examples:
          - 118
          type: integer
          format: int64
        term:
          description: Term of the log entry.
          examples:
          - 3
          type: integer
          format: int64
        committed:
          description: Whether this node knows that it is committed.
          type: boolean
        command:
          anyOf:
          - $ref: '#/components/schemas/LogCommand'
          - type: 'null'
        membership:
          $ref: '#/components/schemas/LogMembership'
      required:
      - index
      - term
      - committed
      - command
    LogMembership:
      title: LogMembership
      description: The member ids from this entry on.
      type: object
      properties:
        voters:
          type: array
          items:
            type: string
        outgoing:
          description: 'During joint consensus: the old voters.'
          type: array
          items:
            type: string
        learners:
          type: array
          items:
            type: string
        heirs:
          description: Learners that will replace a voter that lost its disk.
          type: array
          items:
            type: string
      required:
      - voters
      - outgoing
      - learners
      - heirs
    LoginBody:
      title: LoginBody
      description: A user name and password.
      type: object
      properties:
        user:
          description: User name.
          examples:
          - ann
          type: string
        password:
          description: The password.
          examples:
          - correct horse battery
          type: string
        name:
          $ref: '#/components/schemas/LoginBodyName'
          description: A label that says what the token is for.
        cookie:
          $ref: '#/components/schemas/LoginBodyCookie'
          description: 'For web pages: return the token as an HttpOnly cookie.'
      required:
      - user
      - password
      additionalProperties: false
    LoginBodyCookie:
      description: 'For web pages: return the token as an HttpOnly cookie.'
      type: boolean
      default: false
    LoginBodyName:
      description: A label that says what the token is for.
      examples:
      - nightly backup
      type: string
      default: ''
    LoginAnswer:
      title: LoginAnswer
      description: A login token. `token` is absent if it was set as a cookie.
      type: object
      properties:
        user:
          description: User name.
          examples:
          - ann
          type: string
        id:
          description: Token id, which is not secret.
          examples:
          - 9f86d081884c7d65
          type: string
        token:
          description: 'The secret for `Authorization: Bearer`. It is returned only once.'
          examples:
          - kvt_9f86d081884c7d65_2a_60303ae2…
          type: string
      required:
      - user
      - id
    MeAnswer:
      title: MeAnswer
      description: The caller. `user` is absent if the request was not authenticated.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        mode:
          description: '`on`: authentication is required. `off`: callers that are served without credentials,
            by default those on the node''s machine, have full access. `optional`: their requests that
            `on` would reject are allowed and recorded, but only root can change users.'
          examples:
          - 'on'
          enum:
          - 'off'
          - 'on'
          - optional
        user:
          description: User name.
          examples:
          - ann
          type: string
        roles:
          description: Role names.
          examples:
          - - jobs
          type: array
          items:
            type: string
        permissions:
          description: Permissions on keys.
          type: array
          items:
            $ref: '#/components/schemas/PermissionItem'
      required:
      - isLeader
      - leaderId
      - mode
      - roles
      - permissions
    Member:
      title: Member
      description: A member. Fields that only the leader knows are null on other nodes.
      type: object
      properties:
        id:
          description: Id of the member. Percent-encode it in paths.
          examples:
          - localhost:8006#1f
          type: string
        name:
          description: Its SELF_ID, or empty if it has not joined yet.
          examples:
          - Node-6
          type: string
        address:
          description: Address at which the other nodes reach it.
          examples:
          - localhost:8006
          type: string
        role:
          description: '`voter`, `learner` (replicates the log but does not vote), or `leaving` (a voter
            until the current change completes).'
          examples:
          - voter
          type: string
        isLeader:
          description: Whether this node considers it the leader.
          type: boolean
        active:
          description: Whether it responded within the last election timeout.
          anyOf:
          - type: boolean
          - type: 'null'
        matchIndex:
          description: Last log index known to be replicated there.
          examples:
          - 118
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lag:
          description: Number of log entries it lacks, except very recent ones.
          examples:
          - 0
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - id
      - name
      - address
      - role
      - isLeader
      - active
      - matchIndex
      - lag
    MemberBody:
      title: MemberBody
      description: A new member. `address` must be its SELF_ADDRESS.
      type: object
      properties:
        address:
          description: Address at which the other nodes reach it.
          examples:
          - localhost:8006
          type: string
      required:
      - address
      additionalProperties: false
    MemberStatusItem:
      title: MemberStatusItem
      description: 'The status of a member. Fields that it has not reported recently are null.


        `recent`, `predecessors`, `release`, `machine` and `zone` keep their last known values.'
      type: object
      properties:
        id:
          description: Id of the member. Percent-encode it in paths.
          examples:
          - localhost:8006#1f
          type: string
        name:
          description: Its SELF_ID, or empty if it has not joined yet.
          examples:
          - Node-6
          type: string
        address:
          description: Address at which the other nodes reach it.
          examples:
          - localhost:8006
          type: string
        url:
          description: Its REST_URL, if set.
          examples:
          - https://node1.kv.example/
          anyOf:
          - type: string
          - type: 'null'
        machine:
          description: The machine it runs on, if known.
          examples:
          - worker-1
          anyOf:
          - type: string
          - type: 'null'
        zone:
          description: Its SELF_ZONE, if set.
          examples:
          - eu-west-1a
          anyOf:
          - type: string
          - type: 'null'
        role:
          description: '`voter`, `learner` (replicates the log but does not vote), or `leaving` (a voter
            until the current change completes).'
          examples:
          - voter
          type: string
        state:
          description: '`leader`, `follower`, `pre-candidate`, `candidate` or `unknown`.'
          examples:
          - leader
          type: string
        answers:
          description: Whether it responds to this node or to the leader.
          type: boolean
        isCutOff:
          description: Whether it is running, but has no contact with the cluster's leader.
          examples:
          - false
          type: boolean
        unreachable:
          description: Ids of the running voters to which this voter cannot connect.
          type: array
          items:
            type: string
        marginIfRemoved:
          description: 'For a voter: the cluster''s `margin` after its removal.'
          examples:
          - 0
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        marginIfPromoted:
          description: 'For a learner: the cluster''s `margin` after its promotion.'
          examples:
          - 1
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        ageMs:
          description: Milliseconds since either heard from it. 0 for this node.
          examples:
          - 120
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        isAgeLowerBound:
          description: Whether `ageMs` counts from the election, for lack of an earlier contact.
          examples:
          - false
          type: boolean
        refusal:
          description: Why it stopped serving, or null if it is serving.
          examples:
          - null
          anyOf:
          - type: string
          - type: 'null'
        mismatches:
          description: Number of state hash mismatches it has found since all voters agreed.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        isDiskStalled:
          description: Whether a log write is taking longer than an election timeout.
          examples:
          - false
          anyOf:
          - type: boolean
          - type: 'null'
        term:
          description: Raft term.
          examples:
          - 3
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        commitIndex:
          description: Last committed log index.
          examples:
          - 118
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lastApplied:
          description: Last applied log index.
          examples:
          - 118
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lastIndex:
          description: Last log index on that member.
          examples:
          - 118
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lag:
          description: Number of log entries that it lacks.
          examples:
          - 0
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        store:
          anyOf:
          - $ref: '#/components/schemas/MemberStoreItem'
          - type: 'null'
        syncMs:
          description: Recent duration of a log fsync.
          examples:
          - 1.7
          anyOf:
          - type: number
            format: double
          - type: 'null'
        memoryBytes:
          description: Memory used by the process.
          examples:
          - 133000000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        diskFreeBytes:
          description: Free space on its fullest data disk; less if inodes are scarce.
          examples:
          - 9000000000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        diskSizeBytes:
          description: Size of that disk.
          examples:
          - 20000000000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        release:
          description: Its kvorum version.
          examples:
          - 0.3.0
          anyOf:
          - type: string
          - type: 'null'
        upMs:
          description: Milliseconds since it started.
          examples:
          - 600000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        recent:
          description: Its last 32 changes of `state`, newest first.
          type: array
          items:
            $ref: '#/components/schemas/RoleChangeItem'
        predecessors:
          description: The last 8 leaders that it has lost, newest first.
          type: array
          items:
            $ref: '#/components/schemas/PredecessorItem'
      required:
      - id
      - name
      - address
      - url
      - machine
      - zone
      - role
      - state
      - answers
      - isCutOff
      - unreachable
      - marginIfRemoved
      - marginIfPromoted
      - ageMs
      - isAgeLowerBound
      - refusal
      - mismatches
      - isDiskStalled
      - term
      - commitIndex
      - lastApplied
      - lastIndex
      - lag
      - store
      - syncMs
      - memoryBytes
      - diskFreeBytes
      - diskSizeBytes
      - release
      - upMs
      - recent
      - predecessors
    MemberStoreItem:
      title: MemberStoreItem
      description: The size of a member's store.
      type: object
      properties:
        keys:
          description: Number of keys.
          examples:
          - 1204
          type: integer
          format: int64
        sizeBytes:
          description: Size of all keys, leases and retention budgets, as counted against the quota.
          examples:
          - 98304
          type: integer
          format: int64
        quotaBytes:
          description: Limit on `sizeBytes`, or 0 for none.
          examples:
          - 2147483648
          type: integer
          format: int64
        isFull:
          description: Whether the quota was reached. Writes that grow the store are rejected until it
            shrinks to 90 % of the quota.
          examples:
          - false
          type: boolean
        reservedBytes:
          description: The part of `sizeBytes` that the budgets of retained prefixes reserve.
          examples:
          - 0
          type: integer
          format: int64
        largest:
          $ref: '#/components/schemas/MemberStoreItemLargest'
          description: What takes the most space in a nearly full store, if the caller may read it.
      required:
      - keys
      - sizeBytes
      - quotaBytes
      - isFull
      - reservedBytes
    MemberStoreItemLargest:
      description: What takes the most space in a nearly full store, if the caller may read it.
      examples:
      - ''
      type: string
      default: ''
    MembersAnswer:
      title: MembersAnswer
      description: The current membership on the responding node.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        clusterId:
          description: Id of the cluster.
          examples:
          - 5f0c2a9e3b7d1846
          type: string
        index:
          description: Log index of this membership, or of the snapshot that includes it. 0 for the initial
            members.
          examples:
          - 31
          type: integer
          format: int64
        isJoint:
          description: Whether the voters are changing, under joint consensus.
          examples:
          - false
          type: boolean
        margin:
          description: How many voters can fail while the others can still elect a leader, given the links
            that work. Negative if too few are healthy and connected already. Null without a leader.
          examples:
          - 1
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        member:
          description: The member that was added or promoted.
          $ref: '#/components/schemas/Member'
        members:
          type: array
          items:
            $ref: '#/components/schemas/Member'
      required:
      - isLeader
      - leaderId
      - clusterId
      - index
      - isJoint
      - margin
      - members
    MirrorGroup:
      title: MirrorGroup
      description: 'The instances of one release and type of an application, or the plain mirrors of one
        user.


        A caller who may not read the whole prefix gets only `prefix`, `kind`, `counts`, a neutral `name`,
        and the problems and warnings of the keys that it may read.'
      type: object
      properties:
        prefix:
          type: string
        name:
          description: Such as `shop v42`.
          type: string
        kind:
          $ref: '#/components/schemas/GroupKind'
        counts:
          description: The instances in each state.
          type: object
          propertyNames:
            $ref: '#/components/schemas/InstanceState'
          additionalProperties:
            type: integer
            format: int64
        instances:
          $ref: '#/components/schemas/MirrorGroupInstances'
        application:
          $ref: '#/components/schemas/MirrorGroupApplication'
        release:
          $ref: '#/components/schemas/MirrorGroupRelease'
        type:
          $ref: '#/components/schemas/MirrorGroupType'
        problems:
          $ref: '#/components/schemas/MirrorGroupProblems'
          description: 'If an instance rejects: why.'
        warnings:
          $ref: '#/components/schemas/MirrorGroupWarnings'
          description: Some keys that have no effect.
      required:
      - prefix
      - name
      - kind
      - counts
    MirrorGroupApplication:
      type: string
      default: ''
    MirrorGroupInstances:
      type: array
      items:
        $ref: '#/components/schemas/Instance'
      default: []
    MirrorGroupProblems:
      description: 'If an instance rejects: why.'
      type: array
      items:
        $ref: '#/components/schemas/RejectedKey'
      default: []
    MirrorGroupRelease:
      type: string
      default: ''
    MirrorGroupType:
      type: string
      default: ''
    MirrorGroupWarnings:
      description: Some keys that have no effect.
      type: array
      items:
        $ref: '#/components/schemas/Remark'
      default: []
    Mirrors:
      title: Mirrors
      description: The running mirrors of some keys, and how far they are.
      type: object
      properties:
        rollout:
          $ref: '#/components/schemas/Rollout'
        groups:
          type: array
          items:
            $ref: '#/components/schemas/MirrorGroup'
        silentMembers:
          $ref: '#/components/schemas/MirrorsSilentMembers'
          description: The members that have not listed their instances.
        isWaiting:
          $ref: '#/components/schemas/MirrorsIsWaiting'
          description: Whether an instance is still worth waiting for. If so, ask again.
        absent:
          $ref: '#/components/schemas/MirrorsAbsent'
          description: The releases that have run lately, where no instance now checks writes.
      required:
      - rollout
      - groups
    MirrorsAbsent:
      description: The releases that have run lately, where no instance now checks writes.
      type: array
      items:
        type: string
      default: []
    MirrorsIsWaiting:
      description: Whether an instance is still worth waiting for. If so, ask again.
      type: boolean
      default: false
    MirrorsSilentMembers:
      description: The members that have not listed their instances.
      type: array
      items:
        type: string
      default: []
    ModeBody:
      title: ModeBody
      description: An authentication mode.
      type: object
      properties:
        mode:
          description: '`on`: authentication is required. `off`: callers that are served without credentials,
            by default those on the node''s machine, have full access. `optional`: their requests that
            `on` would reject are allowed and recorded, but only root can change users.'
          examples:
          - 'on'
          enum:
          - 'off'
          - 'on'
          - optional
        password:
          description: The password of `root`. Required for `on`.
          type: string
      required:
      - mode
      additionalProperties: false
    ModeAnswer:
      title: ModeAnswer
      description: The authentication mode, and the clients that mode `on` would reject.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        mode:
          description: '`on`: authentication is required. `off`: callers that are served without credentials,
            by default those on the node''s machine, have full access. `optional`: their requests that
            `on` would reject are allowed and recorded, but only root can change users.'
          examples:
          - 'on'
          enum:
          - 'off'
          - 'on'
          - optional
        users:
          description: Number of users.
          examples:
          - 3
          type: integer
          format: int64
        hasOpenPeers:
          description: Whether other machines can use this node's peer port without a secret or a certificate,
            which bypasses all permissions. That needs ALLOW_ANONYMOUS. To close it, set PEER_TLS_MODE=required,
            or a CLUSTER_SECRET_FILE without a `-` line.
          examples:
          - false
          type: boolean
        visitors:
          description: Seen by this node in the last day in mode `optional`, newest first.
          type: array
          items:
            $ref: '#/components/schemas/VisitorItem'
      required:
      - isLeader
      - leaderId
      - mode
      - users
      - hasOpenPeers
      - visitors
    NamesAnswer:
      title: NamesAnswer
      description: A page of names, ordered by their percent-encoded form.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        names:
          type: array
          items:
            description: Name of the lock or election.
            examples:
            - reports/daily
            type: string
        more:
          description: Whether more items follow this page.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - names
      - more
    NewTokenAnswer:
      title: NewTokenAnswer
      description: A token with its secret. A retry with the same `Idempotency-Key` returns 409 instead.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: Token id, which is not secret.
          examples:
          - 9f86d081884c7d65
          type: string
        token:
          description: 'The secret for `Authorization: Bearer`. It is returned only once.'
          examples:
          - kvt_9f86d081884c7d65_2a_60303ae2…
          type: string
        endsInSeconds:
          description: Seconds until the token expires. Absent if it never does.
          type: number
          format: double
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - token
    NodeInfo:
      title: NodeInfo
      description: The Raft state of the responding node.
      type: object
      properties:
        nodeId:
          description: SELF_ID of the responding node.
          examples:
          - Node-1
          type: string
        clusterId:
          description: Id of the cluster.
          examples:
          - 5f0c2a9e3b7d1846
          type: string
        clusterUid:
          description: Random id, which differs if the cluster is created again, and survives a restore.
            Empty until the cluster has recorded it.
          examples:
          - c41d7e09a2b65f38
          type: string
        role:
          description: '`follower`, `pre-candidate`, `candidate` or `leader`.'
          examples:
          - leader
          type: string
        currentTerm:
          description: Raft term.
          examples:
          - 3
          type: integer
          format: int64
        commitIndex:
          description: Last committed log index.
          examples:
          - 118
          type: integer
          format: int64
        lastApplied:
          description: Last applied log index.
          examples:
          - 118
          type: integer
          format: int64
        lastIndex:
          description: Last log index on this node.
          examples:
          - 118
          type: integer
          format: int64
        lastTerm:
          description: Term of the entry at `lastIndex`, or 0 if there is none.
          examples:
          - 3
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        nextIndex:
          description: 'On the leader: next log index for each of `members`.'
          type: array
          items:
            type: integer
            format: int64
        matchIndex:
          description: 'On the leader: last log index of each of `members`.'
          type: array
          items:
            type: integer
            format: int64
        members:
          description: Peer addresses of all members.
          examples:
          - - localhost:8001
          type: array
          items:
            type: string
        peers:
          description: 'On the leader: its followers. Empty on other nodes.'
          type: array
          items:
            $ref: '#/components/schemas/Peer'
        restoreOrigin:
          description: The restore that created the cluster, if it was recorded.
          $ref: '#/components/schemas/RestoreOrigin'
      required:
      - nodeId
      - clusterId
      - clusterUid
      - role
      - currentTerm
      - commitIndex
      - lastApplied
      - lastIndex
      - lastTerm
      - revision
      - nextIndex
      - matchIndex
      - members
      - peers
    Operation:
      title: Operation
      description: Exactly one of `put`, `delete` and `get`.
      type: object
      properties:
        put:
          $ref: '#/components/schemas/PutOperation'
        delete:
          $ref: '#/components/schemas/DeleteOperation'
        get:
          $ref: '#/components/schemas/GetOperation'
      required: []
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
    PasswordBody:
      title: PasswordBody
      description: A new password. All tokens of the user are revoked.
      type: object
      properties:
        password:
          description: A password of at least 12 characters.
          examples:
          - correct horse battery
          type: string
        currentPassword:
          description: Required when a user other than root changes their own password, and has authenticated
            with a token or a certificate.
          examples:
          - incorrect donkey battery
          type: string
      required:
      - password
      additionalProperties: false
    Peer:
      title: Peer
      description: The leader's view of a follower.
      type: object
      properties:
        node:
          description: SELF_ID of the follower.
          examples:
          - Node-2
          type: string
        nextIndex:
          description: Next log index to send.
          examples:
          - 119
          type: integer
          format: int64
        matchIndex:
          description: Last log index known to be replicated there.
          examples:
          - 118
          type: integer
          format: int64
      required:
      - node
      - nextIndex
      - matchIndex
    PermissionBody:
      title: PermissionBody
      description: Access to the keys selected by `key`, by `prefix`, by `start` and `end`, or by `all`.
      type: object
      properties:
        prefix:
          description: Select keys with this prefix.
          type: string
        start:
          description: First key of the range, inclusive.
          type: string
        end:
          description: End of the range, exclusive.
          type: string
        all:
          $ref: '#/components/schemas/PermissionBodyAll'
          description: Select every key.
        key:
          description: Select only this key.
          type: string
        access:
          description: The access granted.
          examples:
          - both
          enum:
          - both
          - read
          - write
      required:
      - access
      additionalProperties: false
    PermissionBodyAll:
      description: Select every key.
      type: boolean
      default: false
    PermissionItem:
      title: PermissionItem
      description: Access to one key, a prefix or a range.
      type: object
      properties:
        access:
          description: The access granted.
          examples:
          - both
          enum:
          - both
          - read
          - write
        key:
          type: string
        prefix:
          type: string
        start:
          type: string
        end:
          type: string
      required:
      - access
    PlannedWrite:
      title: PlannedWrite
      description: A put without a TTL, or a delete.
      type: object
      properties:
        key:
          description: The key.
          examples:
          - shop/colour
          type: string
          minLength: 1
        valueBytes:
          description: The size of the new value, or null for a delete.
          examples:
          - 7
          anyOf:
          - type: integer
            minimum: 0
            maximum: 1099511627776
            format: int64
          - type: 'null'
        contentType:
          $ref: '#/components/schemas/PlannedWriteContentType'
          description: The media type of a value that is not JSON.
      required:
      - key
      - valueBytes
      additionalProperties: false
    PlannedWriteContentType:
      description: The media type of a value that is not JSON.
      examples:
      - ''
      type: string
      default: ''
    Position:
      title: Position
      description: The location of a JSON syntax error. `byte` counts from 0, `line` and `column` from
        1.
      type: object
      properties:
        byte:
          type: integer
          format: int64
        line:
          type: integer
          format: int64
        column:
          type: integer
          format: int64
      required:
      - byte
      - line
      - column
    PredecessorItem:
      title: PredecessorItem
      description: A member's last contact with a leader, recorded when it learned of the next one.
      type: object
      properties:
        term:
          description: The term of the next leader.
          examples:
          - 3
          type: integer
          format: int64
        name:
          description: The name of the earlier leader, which may be the member.
          examples:
          - Node-1
          type: string
        ageMs:
          description: Milliseconds since that contact.
          examples:
          - 13600
          type: integer
          format: int64
      required:
      - term
      - name
      - ageMs
    Problem:
      title: Problem
      description: 'An RFC 9457 problem document.


        Every 4xx, 503 and 507 means that nothing was applied. After a 500 or 504 the outcome of a write
        is unknown.'
      type: object
      properties:
        type:
          description: URI of the problem type.
          type: string
        title:
          description: Name of the problem type.
          type: string
        status:
          description: HTTP status code.
          type: integer
          format: int64
        detail:
          description: What went wrong, and what to do next.
          type: string
        instance:
          description: Path of the request.
          examples:
          - /key/colour
          type: string
        error:
          description: Same as `detail`.
          type: string
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        summary:
          description: '`detail` without its advice on sending the request again, if it has any.'
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        success:
          description: Whether the command succeeded.
          type: boolean
        message:
          description: '`success`, or the reason for the failure: `key not found`, `old value does not
            match`, `key "K" doesn''t exist`.'
          examples:
          - success
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        position:
          description: Location of a JSON syntax error.
          $ref: '#/components/schemas/Position'
        modRevision:
          description: 'Failed preconditions: the key''s `modRevision`, or 0 if absent.'
          examples:
          - 42
          type: integer
          format: int64
        oldestRevision:
          description: 'Compacted revisions: the oldest revision available.'
          examples:
          - 9000
          type: integer
          format: int64
        reason:
          description: 'Rejected requests about users: `not-found` if the user, role or token does not
            exist, and otherwise `conflict`.'
          examples:
          - not-found
          type: string
        cursor:
          description: 'Previews of a revert that exceeds a quota: the `cursor` of the preview''s first
            page.'
          type: string
        check:
          $ref: '#/components/schemas/CheckReport'
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - type
      - title
      - status
      - detail
      - instance
      - error
      - isLeader
      - leaderId
    ProclaimBody:
      title: ProclaimBody
      description: The leader's lease and its new value.
      type: object
      properties:
        lease:
          description: 'Lease id: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
      required:
      - lease
      - value
      additionalProperties: false
    PutBody:
      title: PutBody
      description: 'A value to store, as UTF-8 JSON (RFC 8259).


        Give exactly one of `value` and `valueBase64`, and at most one of `lease` and `ttlSeconds`. A
        value is stored as sent. It may have VALUE_BYTES_MAX bytes (default 1.5 MiB) and 100 levels of
        nesting.'
      type: object
      properties:
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: Bytes in padded base64. Replaces `value`.
          pattern: ^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$
          type: string
        contentType:
          $ref: '#/components/schemas/PutBodyContentType'
          description: Media type of `valueBase64`. With `value`, only the default is accepted.
        lease:
          description: Lease to attach the key to. A write without it detaches the key from its lease.
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Delete the key after this many seconds, unless it is written again.
          minimum: 1
          maximum: 31536000
          type: number
          format: double
      required: []
      additionalProperties: false
    PutBodyContentType:
      description: Media type of `valueBase64`. With `value`, only the default is accepted.
      pattern: ^[A-Za-z0-9.+-]{1,60}/[A-Za-z0-9.+-]{1,60}$
      default: application/octet-stream
      not:
        pattern: ^(application/json|application/x-www-form-urlencoded|multipart/form-data)$
      type: string
    PutOperation:
      title: PutOperation
      description: 'Set a key.


        Give exactly one of `value` and `valueBase64`, and at most one of `lease` and `ttlSeconds`.'
      type: object
      properties:
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: Bytes in padded base64. Replaces `value`.
          pattern: ^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$
          type: string
        contentType:
          $ref: '#/components/schemas/PutOperationContentType'
          description: Media type of `valueBase64`. With `value`, only the default is accepted.
        lease:
          description: Lease to attach the key to. A write without it detaches the key from its lease.
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Delete the key after this many seconds, unless it is written again.
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        key:
          description: 'The key: at most KEY_BYTES_MAX bytes.'
          examples:
          - colour
          minLength: 1
          type: string
      required:
      - key
      additionalProperties: false
    PutOperationContentType:
      description: Media type of `valueBase64`. With `value`, only the default is accepted.
      pattern: ^[A-Za-z0-9.+-]{1,60}/[A-Za-z0-9.+-]{1,60}$
      default: application/octet-stream
      not:
        pattern: ^(application/json|application/x-www-form-urlencoded|multipart/form-data)$
      type: string
    QuotaBody:
      title: QuotaBody
      description: The quota of a prefix.
      type: object
      properties:
        bytesMax:
          description: The most that its keys may take, counted as for the store's quota.
          examples:
          - 67108864
          minimum: 1024
          maximum: 1099511627776
          type: integer
          format: int64
      required:
      - bytesMax
      additionalProperties: false
    QuotaItem:
      title: QuotaItem
      description: A prefix that has a quota, and how much of it is used.
      type: object
      properties:
        prefix:
          description: The declared prefix.
          examples:
          - shop/
          type: string
        bytesMax:
          description: The quota.
          examples:
          - 67108864
          type: integer
          format: int64
        sizeBytes:
          description: What its keys count toward the quota.
          examples:
          - 8123
          type: integer
          format: int64
        keys:
          description: Number of its keys.
          examples:
          - 17
          type: integer
          format: int64
        isCounting:
          description: Whether the sizes still lack some keys, as they do for a moment.
          examples:
          - false
          type: boolean
        lockBytes:
          $ref: '#/components/schemas/QuotaItemLockBytes'
          description: The size of the locks and elections whose names start with the prefix. The quota
            limits it separately. Null below format level 13.
        warning:
          $ref: '#/components/schemas/QuotaItemWarning'
          description: Empty unless a size has reached 80 % of the quota.
      required:
      - prefix
      - bytesMax
      - sizeBytes
      - keys
      - isCounting
    QuotaItemLockBytes:
      description: The size of the locks and elections whose names start with the prefix. The quota limits
        it separately. Null below format level 13.
      examples:
      - 612
      anyOf:
      - type: integer
        format: int64
      - type: 'null'
      default: null
    QuotaItemWarning:
      description: Empty unless a size has reached 80 % of the quota.
      examples:
      - ''
      type: string
      default: ''
    QuotaListAnswer:
      title: QuotaListAnswer
      description: The prefixes with a quota that the caller may read, in order.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/QuotaItem'
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - items
      - revision
    QuotaAnswer:
      title: QuotaAnswer
      description: The quota as it is now, or null if there is none.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        quota:
          anyOf:
          - $ref: '#/components/schemas/QuotaItem'
          - type: 'null'
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - quota
      - revision
    ReadAnswer:
      title: ReadAnswer
      description: The value of a key and its revisions.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        success:
          description: Whether the command succeeded.
          type: boolean
        message:
          description: '`success`, or the reason for the failure: `key not found`, `old value does not
            match`, `key "K" doesn''t exist`.'
          examples:
          - success
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: A non-JSON value in base64. Replaces `value`.
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of a non-JSON value.
          examples:
          - image/png
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Number of writes since the key was created, starting at 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease that the key is attached to, if any.
          examples:
          - worker-7
          type: string
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader. 0 on the leader,
            and null if there has been no contact since the node started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: the response includes every write acknowledged at least this many
            milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if the
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied on this node.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known to be committed.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - success
      - message
      - revision
      - createRevision
      - modRevision
      - version
    RejectedKey:
      title: RejectedKey
      description: Why stored settings are rejected.
      type: object
      properties:
        key:
          description: The invalid key, or the prefix if no single key is.
          type: string
        text:
          type: string
        changeset:
          $ref: '#/components/schemas/RejectedKeyChangeset'
          description: The change that has caused it. 0 if that is unknown, or an expiry.
        validRevision:
          $ref: '#/components/schemas/RejectedKeyValidRevision'
          description: 'If the key has changed repeatedly: the revision to roll it back to.'
      required:
      - key
      - text
    RejectedKeyChangeset:
      description: The change that has caused it. 0 if that is unknown, or an expiry.
      type: integer
      default: 0
      format: int64
    RejectedKeyValidRevision:
      description: 'If the key has changed repeatedly: the revision to roll it back to.'
      type: integer
      default: 0
      format: int64
    ReleaseAnswer:
      title: ReleaseAnswer
      description: The lease is no longer a holder, lock waiter or candidate.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        released:
          description: Whether it had one.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - released
    Remark:
      title: Remark
      description: What is wrong with a key, or with the whole prefix. The text contains no value.
      type: object
      properties:
        key:
          type: string
        text:
          type: string
      required:
      - key
      - text
    RestoreOrigin:
      title: RestoreOrigin
      description: The restore that created a cluster.
      type: object
      properties:
        clusterId:
          description: Id of the restored cluster.
          examples:
          - 5f0c2a9e3b7d1846
          type: string
        firstRevision:
          description: Revision at which it started.
          examples:
          - 1000009120
          type: integer
          format: int64
        backupClusterId:
          description: Id of the backup's cluster.
          examples:
          - 743e7173a74fcb7b
          type: string
        backupRevision:
          description: Revision of the backup.
          examples:
          - 9120
          type: integer
          format: int64
      required:
      - clusterId
      - firstRevision
      - backupClusterId
      - backupRevision
    RetentionBody:
      title: RetentionBody
      description: The limits of a prefix's history. The oldest revisions beyond either one are discarded.
      type: object
      properties:
        bytesMax:
          description: The budget, which is reserved in the quota.
          examples:
          - 16777216
          minimum: 1024
          maximum: 1099511627776
          type: integer
          format: int64
        ageSecondsMax:
          $ref: '#/components/schemas/RetentionBodyAgeSecondsMax'
          description: The age limit, or null for none.
        onlyRaise:
          $ref: '#/components/schemas/RetentionBodyOnlyRaise'
          description: Keep each present limit that is higher.
      required:
      - bytesMax
      additionalProperties: false
    RetentionBodyAgeSecondsMax:
      description: The age limit, or null for none.
      examples:
      - 31536000
      minimum: 1
      maximum: 3153600000
      anyOf:
      - type: integer
        format: int64
      - type: 'null'
      default: null
    RetentionBodyOnlyRaise:
      description: Keep each present limit that is higher.
      examples:
      - false
      type: boolean
      default: false
    RetentionItem:
      title: RetentionItem
      description: A prefix that retains its history, with its limits and the start of that history.
      type: object
      properties:
        prefix:
          description: The declared prefix.
          examples:
          - shop/settings/
          type: string
        bytesMax:
          description: The budget, which is reserved in the quota.
          examples:
          - 16777216
          type: integer
          format: int64
        ageSecondsMax:
          description: The age limit, or null for none.
          examples:
          - 31536000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        sizeBytes:
          description: Size of the retained changes.
          examples:
          - 8123
          type: integer
          format: int64
        changes:
          description: Number of retained changes.
          examples:
          - 17
          type: integer
          format: int64
        oldestRevision:
          description: The history has all changes after this revision.
          examples:
          - 12
          type: integer
          format: int64
        oldestTimeMs:
          description: Unix time from which it is complete. Null just after a restore.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        startReason:
          description: 'What last moved the start: `declared`, `age`, `budget`, `forget` or `restore`.'
          examples:
          - declared
          type: string
        isShort:
          description: Whether the budget has moved the start to less than a day ago.
          examples:
          - false
          type: boolean
      required:
      - prefix
      - bytesMax
      - ageSecondsMax
      - sizeBytes
      - changes
      - oldestRevision
      - oldestTimeMs
      - startReason
      - isShort
    RetentionListAnswer:
      title: RetentionListAnswer
      description: The declared prefixes that the caller may read, in order.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/RetentionItem'
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - items
      - revision
    RetentionAnswer:
      title: RetentionAnswer
      description: The declaration as it is now, or null if there is none. Only a dry run has `discards`.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        retention:
          anyOf:
          - $ref: '#/components/schemas/RetentionItem'
          - type: 'null'
        discards:
          $ref: '#/components/schemas/Discards'
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - retention
      - revision
    RevertAnswer:
      title: RevertAnswer
      description: A page of a revert, and the changeset that is reverted.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        changeset:
          description: The changeset that is reverted.
          examples:
          - 46
          type: integer
          format: int64
        message:
          description: The message of the changeset, if it has one.
          examples:
          - deploy 1a2b
          anyOf:
          - type: string
          - type: 'null'
        timeMs:
          description: Unix time of the change in milliseconds, by its leader's clock. Null if the change
            is older than the history, or was made below format level 10.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        author:
          description: '`user`, `admin` (a node''s admin socket), `anonymous`, or `expiry` (of a lease
            or a TTL). Null if `timeMs` is.'
          examples:
          - user
          anyOf:
          - type: string
          - type: 'null'
        user:
          description: The name of the user, if `author` is `user`.
          examples:
          - ann
          anyOf:
          - type: string
          - type: 'null'
        keys:
          description: The number of keys in the whole changeset.
          examples:
          - 1200
          type: integer
          format: int64
        items:
          type: array
          items:
            $ref: '#/components/schemas/RevertedKey'
        unchanged:
          description: The keys of this page that need no revert.
          examples:
          - 0
          type: integer
          format: int64
        changed:
          description: The keys that this request has written.
          examples:
          - 512
          type: integer
          format: int64
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        cursor:
          description: Start of the next page, if any.
          examples:
          - 0.6b
          type: string
        revertCursor:
          description: 'In a preview: the `cursor` for the first POST. The revert then keeps every key
            that is written after the preview.'
          examples:
          - '52.'
          type: string
        check:
          $ref: '#/components/schemas/CheckReport'
      required:
      - isLeader
      - leaderId
      - requestId
      - changeset
      - message
      - timeMs
      - author
      - user
      - keys
      - items
      - unchanged
      - changed
      - revision
    RevertedKey:
      title: RevertedKey
      description: A key that is not as it was before the changeset.
      type: object
      properties:
        key:
          description: The key.
          examples:
          - colour
          type: string
        keyBase64:
          description: The key, if it is not UTF-8.
          examples:
          - /w==
          type: string
        action:
          description: '`restore`, `recreate` or `delete` returns the key to its earlier state. `keep`
            leaves it because it has changed since, and `leaseEnded` because its earlier lease has. With
            `leaseEnded` and no `reason`, the revert is incomplete.'
          examples:
          - restore
          type: string
        reason:
          description: '`lock` if the key is kept because it belongs to a lock or an election, and `expired`
            if it would have expired by now.'
          examples:
          - lock
          type: string
        author:
          description: 'With `keep`: the author of the last change, if known.'
          examples:
          - user
          anyOf:
          - type: string
          - type: 'null'
        user:
          description: The name of the user, if `author` is `user`.
          examples:
          - ann
          anyOf:
          - type: string
          - type: 'null'
        old:
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
        new:
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
      required:
      - key
      - action
    RevokeAnswer:
      title: RevokeAnswer
      description: The lease was revoked.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        deleted:
          description: Number of keys deleted at once, at most 10,000.
          examples:
          - 3
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - deleted
    RoleChangeItem:
      title: RoleChangeItem
      description: A change of a member's Raft state.
      type: object
      properties:
        state:
          description: The new state.
          examples:
          - leader
          type: string
        term:
          description: Raft term.
          examples:
          - 3
          type: integer
          format: int64
        ageMs:
          description: Milliseconds since the change.
          examples:
          - 13000
          type: integer
          format: int64
        isTransfer:
          $ref: '#/components/schemas/RoleChangeItemIsTransfer'
          description: Whether it became a candidate because the leader asked it to take over.
      required:
      - state
      - term
      - ageMs
    RoleChangeItemIsTransfer:
      description: Whether it became a candidate because the leader asked it to take over.
      examples:
      - false
      type: boolean
      default: false
    RoleItem:
      title: RoleItem
      description: A role in a list. Built-in roles also allow operations that are not about keys.
      type: object
      properties:
        name:
          description: Role name.
          examples:
          - jobs
          type: string
        permissions:
          description: Permissions on keys.
          type: array
          items:
            $ref: '#/components/schemas/PermissionItem'
        isFixed:
          description: Whether the role is built in and cannot be changed.
          examples:
          - false
          type: boolean
      required:
      - name
      - permissions
      - isFixed
    RoleAnswer:
      title: RoleAnswer
      description: A role.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: Role name.
          examples:
          - jobs
          type: string
        permissions:
          description: Permissions on keys.
          type: array
          items:
            $ref: '#/components/schemas/PermissionItem'
        isFixed:
          description: Whether the role is built in and cannot be changed.
          examples:
          - false
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - permissions
      - isFixed
    RolesAnswer:
      title: RolesAnswer
      description: The custom roles, ordered by name, followed by the built-in roles.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        roles:
          type: array
          items:
            $ref: '#/components/schemas/RoleItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - roles
    Rollout:
      title: Rollout
      description: 'Whether the settings have reached the instances.


        They are `rejected` if a checking instance rejects them. They are `incomplete` if an instance
        is stuck or working, if a checking one is pending or silent, or if a release has ended. Otherwise
        they are `complete`, although plain instances may be silent, and any may have lost its access.'
      enum:
      - complete
      - incomplete
      - rejected
    RoomBody:
      title: RoomBody
      description: Transactions that a client plans to send, one after the other.
      type: object
      properties:
        transactions:
          description: The writes of each, at most 8,192 in all.
          type: array
          items:
            type: array
            items:
              $ref: '#/components/schemas/PlannedWrite'
            maxItems: 512
          maxItems: 8192
        cursor:
          $ref: '#/components/schemas/RoomBodyCursor'
          description: From the check of the transactions before these.
        mayFill:
          $ref: '#/components/schemas/RoomBodyMayFill'
          description: Whether they may make the store full, and continue in its reserve.
      required:
      - transactions
      additionalProperties: false
    RoomBodyCursor:
      description: From the check of the transactions before these.
      examples:
      - ''
      type: string
      default: ''
    RoomBodyMayFill:
      description: Whether they may make the store full, and continue in its reserve.
      examples:
      - true
      type: boolean
      default: true
    RoomAnswer:
      title: RoomAnswer
      description: Whether the transactions would have room now.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        problem:
          description: The limit that would reject one, or empty if all fit.
          examples:
          - ''
          type: string
        cursor:
          description: Continues the check with further transactions.
          examples:
          - kpCQ
          type: string
      required:
      - isLeader
      - leaderId
      - requestId
      - problem
      - cursor
    RotateBody:
      title: RotateBody
      description: The options of a token rotation.
      type: object
      properties:
        overlapSeconds:
          $ref: '#/components/schemas/RotateBodyOverlapSeconds'
          description: How long the old secret stays valid.
        lastsSeconds:
          $ref: '#/components/schemas/RotateBodyLastsSeconds'
          description: New lifetime from now, or 0 to keep the expiry.
      required: []
      additionalProperties: false
    RotateBodyLastsSeconds:
      description: New lifetime from now, or 0 to keep the expiry.
      examples:
      - 7776000
      type: integer
      default: 0
      format: int64
    RotateBodyOverlapSeconds:
      description: How long the old secret stays valid.
      examples:
      - 86400
      type: integer
      default: 0
      format: int64
    StoreItem:
      title: StoreItem
      description: Statistics of the responding node's store.
      type: object
      properties:
        keys:
          description: Number of keys.
          examples:
          - 1204
          type: integer
          format: int64
        sizeBytes:
          description: Size of all keys, leases and retention budgets, as counted against the quota.
          examples:
          - 98304
          type: integer
          format: int64
        quotaBytes:
          description: Limit on `sizeBytes`, or 0 for none.
          examples:
          - 2147483648
          type: integer
          format: int64
        isFull:
          description: Whether the quota was reached. Writes that grow the store are rejected until it
            shrinks to 90 % of the quota.
          examples:
          - false
          type: boolean
        hasReserve:
          $ref: '#/components/schemas/StoreItemHasReserve'
          description: Whether a full store stops only its largest folder, or one user's leases.
        largestFolder:
          $ref: '#/components/schemas/StoreItemLargestFolder'
          description: The folder that a full store stops, if it stops one that the caller may read.
        reservedBytes:
          $ref: '#/components/schemas/StoreItemReservedBytes'
          description: The part of `sizeBytes` that the budgets of retained prefixes reserve.
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        compactedRevision:
          description: Oldest revision that can be read.
          examples:
          - 12
          type: integer
          format: int64
        historyRevisions:
          description: Number of revisions in the history.
          examples:
          - 30
          type: integer
          format: int64
        historyBytes:
          description: Size of the shared history.
          examples:
          - 8192
          type: integer
          format: int64
        folderHistories:
          $ref: '#/components/schemas/StoreItemFolderHistories'
          description: Number of folders with their own history.
        folderHistoriesMax:
          $ref: '#/components/schemas/StoreItemFolderHistoriesMax'
          description: Their limit. Without a spare one, further folders have only the shared one.
        spareFolderHistories:
          $ref: '#/components/schemas/StoreItemSpareFolderHistories'
          description: How many of them belong to empty folders, and give way to new folders.
        folderHistoryBytes:
          $ref: '#/components/schemas/StoreItemFolderHistoryBytes'
          description: Size of their changes that the shared history no longer has.
        leases:
          description: Number of leases.
          examples:
          - 3
          type: integer
          format: int64
        watchers:
          description: Number of watches open on this node.
          examples:
          - 5
          type: integer
          format: int64
        formatLevel:
          description: Format level of the stored data. It is raised when all members support the next
            level. Older releases cannot join after that.
          examples:
          - 4
          type: integer
          format: int64
        formatLevelMax:
          description: Newest format level that this node supports.
          examples:
          - 4
          type: integer
          format: int64
      required:
      - keys
      - sizeBytes
      - quotaBytes
      - isFull
      - revision
      - compactedRevision
      - historyRevisions
      - historyBytes
      - leases
      - watchers
      - formatLevel
      - formatLevelMax
    StoreItemFolderHistories:
      description: Number of folders with their own history.
      examples:
      - 4
      type: integer
      default: 0
      format: int64
    StoreItemFolderHistoriesMax:
      description: Their limit. Without a spare one, further folders have only the shared one.
      examples:
      - 256
      type: integer
      default: 0
      format: int64
    StoreItemFolderHistoryBytes:
      description: Size of their changes that the shared history no longer has.
      examples:
      - 4096
      type: integer
      default: 0
      format: int64
    StoreItemHasReserve:
      description: Whether a full store stops only its largest folder, or one user's leases.
      examples:
      - true
      type: boolean
      default: false
    StoreItemLargestFolder:
      description: The folder that a full store stops, if it stops one that the caller may read.
      examples:
      - null
      anyOf:
      - type: string
      - type: 'null'
      default: null
    StoreItemReservedBytes:
      description: The part of `sizeBytes` that the budgets of retained prefixes reserve.
      examples:
      - 0
      type: integer
      default: 0
      format: int64
    StoreItemSpareFolderHistories:
      description: How many of them belong to empty folders, and give way to new folders.
      examples:
      - 0
      type: integer
      default: 0
      format: int64
    StreamEvent:
      title: StreamEvent
      description: One server-sent event of a stream that stays open.
      type: object
      properties:
        event:
          description: Event type.
          examples:
          - opened
          enum:
          - bookmark
          - cancelled
          - change
          - leader
          - opened
        data:
          description: JSON text, as described by the operation.
          examples:
          - '{"revision":41}'
          type: string
        id:
          description: Revision after which to resume.
          examples:
          - '41'
          type: string
        retry:
          description: Milliseconds to wait before reconnecting.
          examples:
          - 1000
          type: integer
          format: int64
      required:
      - event
      - data
    SwapBody:
      title: SwapBody
      description: The value that the key must have, and the value to store.
      type: object
      properties:
        oldValue:
          description: Any JSON value.
          examples:
          - colour: green
        newValue:
          description: Any JSON value.
          examples:
          - colour: green
      required:
      - oldValue
      - newValue
      additionalProperties: false
    TokenBody:
      title: TokenBody
      description: A new API token. `user` defaults to the caller.
      type: object
      properties:
        name:
          description: A label that says what the token is for.
          examples:
          - nightly backup
          type: string
        user:
          description: User name.
          examples:
          - ann
          type: string
        lastsSeconds:
          $ref: '#/components/schemas/TokenBodyLastsSeconds'
          description: Lifetime, or 0 for no expiry.
      required:
      - name
      additionalProperties: false
    TokenBodyLastsSeconds:
      description: Lifetime, or 0 for no expiry.
      examples:
      - 7776000
      type: integer
      default: 7776000
      format: int64
    TokenItem:
      title: TokenItem
      description: A token without its secret.
      type: object
      properties:
        id:
          description: Token id, which is not secret.
          examples:
          - 9f86d081884c7d65
          type: string
        user:
          description: User name.
          examples:
          - ann
          type: string
        name:
          description: A label that says what the token is for.
          examples:
          - nightly backup
          type: string
        isLogin:
          description: Whether it is a login token, which expires when unused.
          examples:
          - false
          type: boolean
        ageSeconds:
          description: Seconds since it was created.
          examples:
          - 3600
          type: number
          format: double
        endsInSeconds:
          description: Seconds until the token expires. Absent if it never does.
          type: number
          format: double
        unusedSeconds:
          description: Approximate seconds since its last use. Absent if never used.
          type: number
          format: double
        hasTwoSecrets:
          $ref: '#/components/schemas/TokenItemHasTwoSecrets'
          description: Whether an old secret is still valid.
      required:
      - id
      - user
      - name
      - isLogin
      - ageSeconds
    TokenItemHasTwoSecrets:
      description: Whether an old secret is still valid.
      examples:
      - false
      type: boolean
      default: false
    TokensAnswer:
      title: TokensAnswer
      description: The tokens, oldest first.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        tokens:
          type: array
          items:
            $ref: '#/components/schemas/TokenItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - tokens
    TransferBody:
      title: TransferBody
      description: The next leader.
      type: object
      properties:
        target:
          $ref: '#/components/schemas/TransferBodyTarget'
          description: Id, address or name of a voter. If null, the leader chooses.
      required: []
      additionalProperties: false
    TransferBodyTarget:
      description: Id, address or name of a voter. If null, the leader chooses.
      examples:
      - Node-2
      anyOf:
      - type: string
      - type: 'null'
      default: null
    TxnBody:
      title: TxnBody
      description: 'A transaction: run `then` if every comparison is true, otherwise `else`, at one revision.


        The body may have twice VALUE_BYTES_MAX bytes plus 1 MiB.'
      type: object
      properties:
        compare:
          $ref: '#/components/schemas/TxnBodyCompare'
          description: If empty, `then` always runs.
        then:
          $ref: '#/components/schemas/TxnBodyThen'
          description: No two operations may write the same key.
        else:
          $ref: '#/components/schemas/TxnBodyElse'
          description: No two operations may write the same key.
      required: []
      additionalProperties: false
      minProperties: 1
    TxnBodyCompare:
      description: If empty, `then` always runs.
      maxItems: 512
      type: array
      items:
        $ref: '#/components/schemas/Compare'
      default: []
    TxnBodyElse:
      description: No two operations may write the same key.
      maxItems: 512
      type: array
      items:
        $ref: '#/components/schemas/Operation'
      default: []
    TxnBodyThen:
      description: No two operations may write the same key.
      maxItems: 512
      type: array
      items:
        $ref: '#/components/schemas/Operation'
      default: []
    TxnDeleted:
      title: TxnDeleted
      description: The result of a delete.
      type: object
      properties:
        deleted:
          description: Number of keys deleted.
          examples:
          - 2
          type: integer
          format: int64
      required:
      - deleted
    TxnOpResult:
      title: TxnOpResult
      description: The result of one operation, under the operation's name.
      type: object
      properties:
        put:
          $ref: '#/components/schemas/TxnPut'
        delete:
          $ref: '#/components/schemas/TxnDeleted'
        get:
          $ref: '#/components/schemas/TxnRead'
      required: []
    TxnPut:
      title: TxnPut
      description: The result of a put, which has no fields.
      type: object
      properties: {}
      required: []
    TxnRead:
      title: TxnRead
      description: 'The result of a get: the keys as they were before the transaction''s writes.'
      type: object
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        more:
          description: Whether the range has more than `limit` keys.
          type: boolean
      required:
      - items
      - more
    TxnAnswer:
      title: TxnAnswer
      description: The transaction is committed and applied.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        succeeded:
          description: Whether all comparisons were true, so that `then` ran.
          type: boolean
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        results:
          description: One result per operation that ran, in order. Absent if the reads exceed 64 MiB,
            or if the request is a retry and their revision has been compacted.
          type: array
          items:
            $ref: '#/components/schemas/TxnOpResult'
      required:
      - isLeader
      - leaderId
      - requestId
      - succeeded
      - revision
    UsageItem:
      title: UsageItem
      description: The space that a folder or key uses.
      type: object
      properties:
        name:
          description: A folder, including its final `/`, or a key.
          examples:
          - config/app/
          type: string
        keys:
          description: Number of keys. It is 0 if only history remains.
          examples:
          - 1204
          type: integer
          format: int64
        sizeBytes:
          description: Their cost toward QUOTA_BYTES, with overhead.
          examples:
          - 431032
          type: integer
          format: int64
        historyBytes:
          description: The size of their changes in the history.
          examples:
          - 18720
          type: integer
          format: int64
        quotaBytes:
          description: The folder's own quota, if it has one.
          examples:
          - 67108864
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        oldestRevision:
          description: Its history has all changes after this revision.
          examples:
          - 12
          type: integer
          format: int64
        oldestTimeMs:
          description: The Unix time of that, if known.
          examples:
          - 1795444269000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - name
      - keys
      - sizeBytes
      - historyBytes
      - quotaBytes
      - oldestRevision
      - oldestTimeMs
    UsageAnswer:
      title: UsageAnswer
      description: The space that a range uses, in total and by folder.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        total:
          $ref: '#/components/schemas/UsageItem'
        items:
          description: Sorted by `sizeBytes` + `historyBytes`, descending.
          type: array
          items:
            $ref: '#/components/schemas/UsageItem'
        more:
          description: Whether smaller items are left out. `total` includes them.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - total
      - items
      - more
    UserBody:
      title: UserBody
      description: A new user. Without a password, the user needs a token or a certificate.
      type: object
      properties:
        password:
          description: A password of at least 12 characters.
          examples:
          - correct horse battery
          type: string
        roles:
          description: Role names.
          examples:
          - - jobs
          type: array
          items:
            type: string
      required: []
      additionalProperties: false
    UserItem:
      title: UserItem
      description: A user in a list.
      type: object
      properties:
        name:
          description: User name.
          examples:
          - ann
          type: string
        roles:
          description: Role names.
          examples:
          - - jobs
          type: array
          items:
            type: string
        hasPassword:
          description: Whether the user has a password.
          type: boolean
      required:
      - name
      - roles
      - hasPassword
    UserAnswer:
      title: UserAnswer
      description: A user.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: User name.
          examples:
          - ann
          type: string
        roles:
          description: Role names.
          examples:
          - - jobs
          type: array
          items:
            type: string
        hasPassword:
          description: Whether the user has a password.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - roles
      - hasPassword
    UsersAnswer:
      title: UsersAnswer
      description: The users, ordered by name.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        users:
          type: array
          items:
            $ref: '#/components/schemas/UserItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - users
    Verdict:
      title: Verdict
      description: Whether one type of a release of an application accepts the keys below a prefix.
      type: object
      properties:
        prefix:
          type: string
        application:
          type: string
        release:
          type: string
        revision:
          description: The revision that the application validated.
          type: integer
          format: int64
        validRevision:
          description: The last valid one in the history, or 0.
          type: integer
          format: int64
        isAccepted:
          type: boolean
        isCurrent:
          description: Whether the keys are still as at `revision`.
          type: boolean
        problems:
          description: The invalid fields.
          type: array
          items:
            $ref: '#/components/schemas/Remark'
        warnings:
          description: The keys that have no effect.
          type: array
          items:
            $ref: '#/components/schemas/Remark'
        type:
          $ref: '#/components/schemas/VerdictType'
          description: The type's module and name. Empty if the record has none.
        omittedProblems:
          $ref: '#/components/schemas/VerdictOmittedProblems'
          description: How many more problems there are.
        omittedWarnings:
          $ref: '#/components/schemas/VerdictOmittedWarnings'
          description: How many more warnings there are.
        changesets:
          $ref: '#/components/schemas/VerdictChangesets'
          description: 'If rejected: those after `validRevision`, up to `revision`. Newest first.'
        hasAllChangesets:
          $ref: '#/components/schemas/VerdictHasAllChangesets'
          description: Whether the settings are rejected, and `changesets` omits none.
        isConnected:
          $ref: '#/components/schemas/VerdictIsConnected'
          description: Whether a mirror that gives this verdict is connected. Null if a member has not
            responded.
        user:
          $ref: '#/components/schemas/VerdictUser'
          description: The user of a `kvorum mirror`, as the mirror reports it.
      required:
      - prefix
      - application
      - release
      - revision
      - validRevision
      - isAccepted
      - isCurrent
      - problems
      - warnings
    VerdictChangesets:
      description: 'If rejected: those after `validRevision`, up to `revision`. Newest first.'
      type: array
      items:
        $ref: '#/components/schemas/ListedChangeset'
      default: []
    VerdictHasAllChangesets:
      description: Whether the settings are rejected, and `changesets` omits none.
      type: boolean
      default: false
    VerdictIsConnected:
      description: Whether a mirror that gives this verdict is connected. Null if a member has not responded.
      anyOf:
      - type: boolean
      - type: 'null'
      default: false
    VerdictOmittedProblems:
      description: How many more problems there are.
      type: integer
      default: 0
      format: int64
    VerdictOmittedWarnings:
      description: How many more warnings there are.
      type: integer
      default: 0
      format: int64
    VerdictType:
      description: The type's module and name. Empty if the record has none.
      type: string
      default: ''
    VerdictUser:
      description: The user of a `kvorum mirror`, as the mirror reports it.
      type: string
      default: ''
    VerdictsAnswer:
      title: VerdictsAnswer
      description: The verdicts of the applications that mirror the selected keys.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        verdicts:
          type: array
          items:
            $ref: '#/components/schemas/Verdict'
      required:
      - isLeader
      - leaderId
      - requestId
      - verdicts
    VisitorItem:
      title: VisitorItem
      description: A client whose requests would be rejected in mode `on`.
      type: object
      properties:
        user:
          description: User name.
          examples:
          - ann
          type: string
        address:
          description: Address of the client.
          examples:
          - 10.0.0.7
          type: string
        reason:
          description: What would be rejected, and why.
          type: string
        requests:
          description: Number of such requests.
          examples:
          - 3
          type: integer
          format: int64
        lastSeenSeconds:
          description: Seconds since the last one.
          examples:
          - 12.5
          type: number
          format: double
      required:
      - address
      - reason
      - requests
      - lastSeenSeconds
    WatchBookmark:
      title: WatchBookmark
      description: The data of `bookmark`, a progress notification.
      type: object
      properties:
        revision:
          description: All changes up to this revision have been sent.
          examples:
          - 57
          type: integer
          format: int64
      required:
      - revision
    WatchCancelled:
      title: WatchCancelled
      description: The data of `cancelled`, the last event.
      type: object
      properties:
        reason:
          description: '`compacted`: the required history is gone. `lagging`: the client read too slowly.
            `stopping`: the node is stopping. `forbidden`: the user has lost permission to read the keys,
            or must log in again.'
          enum:
          - compacted
          - forbidden
          - lagging
          - stopping
        resumeRevision:
          description: Resume with this as `fromRevision`. After `compacted`, reread the keys first.
          examples:
          - 43
          type: integer
          format: int64
        detail:
          description: Explanation of the reason.
          type: string
      required:
      - reason
      - resumeRevision
      - detail
    WatchChange:
      title: WatchChange
      description: 'The data of `change`: all changes that one revision made to the watched keys.'
      type: object
      properties:
        revision:
          description: Revision of the changes.
          examples:
          - 42
          type: integer
          format: int64
        events:
          description: The changes, in the order they were made.
          type: array
          items:
            $ref: '#/components/schemas/WatchEvent'
        changeset:
          description: The changeset that this revision continues, if it starts none.
          examples:
          - 40
          type: integer
          format: int64
      required:
      - revision
      - events
    WatchEvent:
      title: WatchEvent
      description: A put, with the key's new value, or a delete.
      type: object
      properties:
        type:
          description: Type of the change.
          enum:
          - delete
          - put
        key:
          description: The key.
          examples:
          - colour
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: A non-JSON value in base64. Replaces `value`.
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of a non-JSON value.
          examples:
          - image/png
          type: string
        preview:
          description: 'With `preview`: the first characters of the value, which is omitted. Absent if
            the value is not text.'
          examples:
          - '{"colour":"gre'
          type: string
        sizeBytes:
          description: 'With `preview`: the size of the whole value.'
          examples:
          - 18
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Number of writes since the key was created, starting at 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease that the key is attached to, if any.
          examples:
          - worker-7
          type: string
        previous:
          description: 'With `previous=true`: the key before the change, or null if it did not exist.'
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
      required:
      - type
      - key
    WatchOpened:
      title: WatchOpened
      description: The data of `opened`, the first event.
      type: object
      properties:
        revision:
          description: Current revision of this node's store.
          examples:
          - 41
          type: integer
          format: int64
      required:
      - revision
    WriteOperation:
      title: WriteOperation
      description: Exactly one of `put` and `delete`.
      type: object
      properties:
        put:
          $ref: '#/components/schemas/PutOperation'
        delete:
          $ref: '#/components/schemas/DeleteOperation'
      required: []
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
    WriteAnswer:
      title: WriteAnswer
      description: The write is committed and applied.
      type: object
      properties:
        isLeader:
          description: Whether the responding node is the leader.
          type: boolean
        leaderId:
          description: SELF_ID of the leader, or empty if none is known.
          examples:
          - Node-1
          type: string
        requestId:
          description: Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key`
            of a retry.
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        success:
          description: Whether the command succeeded.
          type: boolean
        message:
          description: '`success`, or the reason for the failure: `key not found`, `old value does not
            match`, `key "K" doesn''t exist`.'
          examples:
          - success
          type: string
        revision:
          description: Store revision that the write created or the read observed.
          examples:
          - 42
          type: integer
          format: int64
        previous:
          description: 'With `previous=true`: the key before the write, or null if it did not exist. Absent
            if the request is a retry and that revision has been compacted.'
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
      required:
      - isLeader
      - leaderId
      - requestId
      - success
      - message
      - revision
  responses:
    Accepted:
      description: 'With `Prefer: respond-async`: accepted, but not yet committed.'
      headers:
        Location:
          description: Where to look up the outcome.
          schema:
            type: string
          example: /command/2a599fd1f6949ec5-1
        Preference-Applied:
          description: The preference that was used.
          schema:
            type: string
          example: respond-async
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/AcceptedAnswer'
          example:
            isLeader: true
            leaderId: Node-1
            requestId: 2a599fd1f6949ec5-1
    NotModified:
      description: The key still has the ETag that If-None-Match names.
      headers:
        ETag:
          description: The `modRevision` in quotes, for If-Match and If-None-Match. Raw values add `-bytes`.
          schema:
            type: string
          example: '"42"'
    InvalidRequest:
      description: A parameter, a header or the body is invalid.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:invalid-request
            title: Invalid request
            status: 400
            detail: A parameter, a header or the body is invalid.
            instance: /key/colour
            error: A parameter, a header or the body is invalid.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    Unauthenticated:
      description: Authentication is enabled, and the credentials are missing or invalid.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:unauthenticated
            title: Not signed in
            status: 401
            detail: Authentication is enabled, and the credentials are missing or invalid.
            instance: /key/colour
            error: Authentication is enabled, and the credentials are missing or invalid.
            isLeader: true
            leaderId: Node-1
      headers:
        WWW-Authenticate:
          description: The supported schemes (RFC 9110). Scripts in web pages are not offered Basic.
          schema:
            type: string
          example: Basic realm="kvorum", charset="UTF-8", Bearer realm="kvorum"
    PermissionDenied:
      description: The caller lacks a required permission.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:permission-denied
            title: Permission denied
            status: 403
            detail: The caller lacks a required permission.
            instance: /key/colour
            error: The caller lacks a required permission.
            isLeader: true
            leaderId: Node-1
    KeyNotFound:
      description: The key does not exist.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:key-not-found
            title: Key not found
            status: 404
            detail: The key does not exist.
            instance: /key/colour
            error: The key does not exist.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    LeaseNotFound:
      description: The lease does not exist or has expired.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:lease-not-found
            title: Lease not found
            status: 404
            detail: The lease does not exist or has expired.
            instance: /key/colour
            error: The lease does not exist or has expired.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    QuotaNotFound:
      description: Exactly this prefix has no quota.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:quota-not-found
            title: Quota not found
            status: 404
            detail: Exactly this prefix has no quota.
            instance: /key/colour
            error: Exactly this prefix has no quota.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    RetentionNotFound:
      description: No retention is declared for exactly this prefix.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:retention-not-found
            title: Retention not found
            status: 404
            detail: No retention is declared for exactly this prefix.
            instance: /key/colour
            error: No retention is declared for exactly this prefix.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    UnknownMember:
      description: No member has this id, address or name.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:unknown-member
            title: Unknown member
            status: 404
            detail: No member has this id, address or name.
            instance: /key/colour
            error: No member has this id, address or name.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    Conflict:
      description: The request conflicts with the current state, or continues another user's changeset.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:conflict
            title: Conflict
            status: 409
            detail: The request conflicts with the current state, or continues another user's changeset.
            instance: /key/colour
            error: The request conflicts with the current state, or continues another user's changeset.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    ValueMismatch:
      description: The key's value is not `oldValue`.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:value-mismatch
            title: Old value does not match
            status: 409
            detail: The key's value is not `oldValue`.
            instance: /key/colour
            error: The key's value is not `oldValue`.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    UserChangeRefused:
      description: The request conflicts with the current users, roles or tokens; see `reason`.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:user-change-refused
            title: Change of users refused
            status: 409
            detail: The request conflicts with the current users, roles or tokens; see `reason`.
            instance: /key/colour
            error: The request conflicts with the current users, roles or tokens; see `reason`.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    Compacted:
      description: The revision has been compacted; see `oldestRevision`.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:compacted
            title: Compacted
            status: 410
            detail: The revision has been compacted; see `oldestRevision`.
            instance: /key/colour
            error: The revision has been compacted; see `oldestRevision`.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    PreconditionFailed:
      description: If-Match or If-None-Match is false.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:precondition-failed
            title: Precondition failed
            status: 412
            detail: If-Match or If-None-Match is false.
            instance: /key/colour
            error: If-Match or If-None-Match is false.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
    TooLarge:
      description: A name, a key, a value or the body exceeds its limit.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:too-large
            title: Too large
            status: 413
            detail: A name, a key, a value or the body exceeds its limit.
            instance: /key/colour
            error: A name, a key, a value or the body exceeds its limit.
            isLeader: true
            leaderId: Node-1
    UnsupportedMediaType:
      description: The body's Content-Type or Content-Encoding is not supported.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:unsupported-media-type
            title: Unsupported media type
            status: 415
            detail: The body's Content-Type or Content-Encoding is not supported.
            instance: /key/colour
            error: The body's Content-Type or Content-Encoding is not supported.
            isLeader: true
            leaderId: Node-1
    RequestIdReused:
      description: A different request has used this Idempotency-Key.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:request-id-reused
            title: Request ID reused
            status: 422
            detail: A different request has used this Idempotency-Key.
            instance: /key/colour
            error: A different request has used this Idempotency-Key.
            isLeader: true
            leaderId: Node-1
    SettingsRejected:
      description: A running application rejects the change; see `check`.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:settings-rejected
            title: Settings rejected
            status: 422
            detail: A running application rejects the change; see `check`.
            instance: /key/colour
            error: A running application rejects the change; see `check`.
            isLeader: true
            leaderId: Node-1
    Overloaded:
      description: The node has reached a limit. It is safe to retry.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:overloaded
            title: Overloaded
            status: 429
            detail: The node has reached a limit. It is safe to retry.
            instance: /key/colour
            error: The node has reached a limit. It is safe to retry.
            isLeader: true
            leaderId: Node-1
      headers:
        Retry-After:
          description: Seconds to wait before retrying.
          schema:
            type: integer
            format: int64
          example: 1
    InternalError:
      description: An unexpected error occurred; see the node's log.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:internal-error
            title: Internal error
            status: 500
            detail: An unexpected error occurred; see the node's log.
            instance: /key/colour
            error: An unexpected error occurred; see the node's log.
            isLeader: true
            leaderId: Node-1
    NoLeader:
      description: The node cannot reach a leader. It is safe to retry.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:no-leader
            title: No leader
            status: 503
            detail: The node cannot reach a leader. It is safe to retry.
            instance: /key/colour
            error: The node cannot reach a leader. It is safe to retry.
            isLeader: true
            leaderId: Node-1
      headers:
        Retry-After:
          description: Seconds to wait before retrying.
          schema:
            type: integer
            format: int64
          example: 1
    NotReady:
      description: The node should not receive traffic now.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:not-ready
            title: Not ready
            status: 503
            detail: The node should not receive traffic now.
            instance: /key/colour
            error: The node should not receive traffic now.
            isLeader: true
            leaderId: Node-1
      headers:
        Retry-After:
          description: Seconds to wait before retrying.
          schema:
            type: integer
            format: int64
          example: 1
    OutcomeUnknown:
      description: The write timed out and may still be applied. Look it up at `/command/{id}`, or retry
        with the same Idempotency-Key.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:outcome-unknown
            title: Outcome unknown
            status: 504
            detail: The write timed out and may still be applied. Look it up at `/command/{id}`, or retry
              with the same Idempotency-Key.
            instance: /key/colour
            error: The write timed out and may still be applied. Look it up at `/command/{id}`, or retry
              with the same Idempotency-Key.
            isLeader: true
            leaderId: Node-1
      headers:
        Location:
          description: Where to look up the outcome.
          schema:
            type: string
          example: /command/2a599fd1f6949ec5-1
    ChangeUnconfirmed:
      description: The change timed out and may still take effect. Check `/cluster/members` before retrying.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:change-unconfirmed
            title: Change not confirmed
            status: 504
            detail: The change timed out and may still take effect. Check `/cluster/members` before retrying.
            instance: /key/colour
            error: The change timed out and may still take effect. Check `/cluster/members` before retrying.
            isLeader: true
            leaderId: Node-1
    Full:
      description: The write would exceed a quota or the lease limit.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          example:
            type: urn:kvorum:problem:full
            title: Quota exceeded
            status: 507
            detail: The write would exceed a quota or the lease limit.
            instance: /key/colour
            error: The write would exceed a quota or the lease limit.
            isLeader: true
            leaderId: Node-1
      headers:
        Idempotent-Replayed:
          description: Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.
          schema:
            type: string
          example: 'true'
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A login token or an API token.
    password:
      type: http
      scheme: basic
      description: A user name and password.
security:
- {}
- token: []
- password: []
tags:
- name: keys
  description: Read and write keys.
- name: watch
  description: Stream changes to keys.
- name: mirrors
  description: Ask running applications about a change, and see where it is in force.
- name: leases
  description: Delete keys automatically when their owner stops renewing a lease.
- name: locks
  description: Fair distributed locks with fencing tokens.
- name: elections
  description: Leader election.
- name: commands
  description: Look up the outcome of a request.
- name: users
  description: Authentication, users, roles and tokens.
- name: cluster
  description: Inspect the cluster and change its membership.
- name: operations
  description: Probes, metrics, compaction and backups.
- name: errors
  description: 'Errors are RFC 9457 problem documents with an additional field `error`.


    Every 4xx, 503 and 507 means that the write was **not applied**. After a 504, a 500 or a broken connection
    its outcome is unknown. Look it up at `/command/{id}`, or retry with the same `Idempotency-Key`, which
    applies it at most once.


    An abandoned attempt can arrive after its outcome was evicted. To have it rejected, send `X-Kvorum-After-Index`
    with the `Idempotency-Key`: 0 at first, and then the `Kvorum-Index` of the last `attempt-too-old`
    error. Retry at once, unless an attempt over 15 s ago may have applied.


    Every response names its cluster in the header `Kvorum-Cluster`. Send that value as `X-Kvorum-Cluster`,
    and any other cluster responds with 421.


    If the caller''s API token or certificate is about to expire, `Kvorum-Credential-Expires-In` has the
    seconds that are left.


    An operation lists one problem type for each status; these are all of them:


    | status | type | meaning |

    |---|---|---|

    | 400 | `urn:kvorum:problem:invalid-request` | A parameter, a header or the body is invalid. |

    | 400 | `urn:kvorum:problem:malformed-json` | The body is not JSON; see `position`. |

    | 400 | `urn:kvorum:problem:future-revision` | The store has not reached this revision. |

    | 400 | `urn:kvorum:problem:too-many-keys` | The request would delete or compare too many keys at
    once. |

    | 401 | `urn:kvorum:problem:unauthenticated` | Authentication is enabled, and the credentials are
    missing or invalid. |

    | 403 | `urn:kvorum:problem:permission-denied` | The caller lacks a required permission. |

    | 403 | `urn:kvorum:problem:internal-key` | The key is reserved (EXECUTED_COMMANDS_KEY). |

    | 403 | `urn:kvorum:problem:foreign-page` | The origin is not in ALLOWED_ORIGINS. |

    | 403 | `urn:kvorum:problem:unknown-host` | The Host header is not in ALLOWED_HOSTS. |

    | 404 | `urn:kvorum:problem:unknown-route` | No route matches the path. |

    | 404 | `urn:kvorum:problem:key-not-found` | The key does not exist. |

    | 404 | `urn:kvorum:problem:lease-not-found` | The lease does not exist or has expired. |

    | 404 | `urn:kvorum:problem:quota-not-found` | Exactly this prefix has no quota. |

    | 404 | `urn:kvorum:problem:retention-not-found` | No retention is declared for exactly this prefix.
    |

    | 404 | `urn:kvorum:problem:unknown-member` | No member has this id, address or name. |

    | 405 | `urn:kvorum:problem:method-not-allowed` | The route does not support the method. |

    | 409 | `urn:kvorum:problem:conflict` | The request conflicts with the current state, or continues
    another user''s changeset. |

    | 409 | `urn:kvorum:problem:value-mismatch` | The key''s value is not `oldValue`. |

    | 409 | `urn:kvorum:problem:user-change-refused` | The request conflicts with the current users, roles
    or tokens; see `reason`. |

    | 410 | `urn:kvorum:problem:compacted` | The revision has been compacted; see `oldestRevision`. |

    | 412 | `urn:kvorum:problem:precondition-failed` | If-Match or If-None-Match is false. |

    | 412 | `urn:kvorum:problem:attempt-too-old` | Outcomes after X-Kvorum-After-Index were evicted. Retry
    with the response''s Kvorum-Index. |

    | 413 | `urn:kvorum:problem:too-large` | A name, a key, a value or the body exceeds its limit. |

    | 415 | `urn:kvorum:problem:unsupported-media-type` | The body''s Content-Type or Content-Encoding
    is not supported. |

    | 421 | `urn:kvorum:problem:wrong-cluster` | X-Kvorum-Cluster is not this node''s Kvorum-Cluster.
    Try another node. |

    | 422 | `urn:kvorum:problem:request-id-reused` | A different request has used this Idempotency-Key.
    |

    | 422 | `urn:kvorum:problem:settings-rejected` | A running application rejects the change; see `check`.
    |

    | 429 | `urn:kvorum:problem:overloaded` | The node has reached a limit. It is safe to retry. |

    | 500 | `urn:kvorum:problem:internal-error` | An unexpected error occurred; see the node''s log. |

    | 501 | `urn:kvorum:problem:unknown-transfer-coding` | The Transfer-Encoding is not supported. |

    | 503 | `urn:kvorum:problem:rejected` | This node cannot serve the request. Try another node. |

    | 503 | `urn:kvorum:problem:no-leader` | The node cannot reach a leader. It is safe to retry. |

    | 503 | `urn:kvorum:problem:not-ready` | The node should not receive traffic now. |

    | 504 | `urn:kvorum:problem:outcome-unknown` | The write timed out and may still be applied. Look
    it up at `/command/{id}`, or retry with the same Idempotency-Key. |

    | 504 | `urn:kvorum:problem:change-unconfirmed` | The change timed out and may still take effect.
    Check `/cluster/members` before retrying. |

    | 507 | `urn:kvorum:problem:full` | The write would exceed a quota or the lease limit. |

    '
