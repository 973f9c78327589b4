"""The Python library `influxdb-client` against the empty server whose URL is named."""

import sys

from influxdb_client import (
    BucketRetentionRules,
    DBRPCreate,
    DBRPsService,
    InfluxDBClient,
    OnboardingRequest,
    Permission,
    PermissionResource,
    SetupService,
)
from influxdb_client.client.write_api import SYNCHRONOUS
from influxdb_client.rest import ApiException

URL = sys.argv[1]


def status_of(call):
    try:
        call()
    except ApiException as error:
        return error.status
    return None


setup = SetupService(InfluxDBClient(url=URL, token="none").api_client)
assert setup.get_setup().allowed
result = setup.post_setup(OnboardingRequest(username="keeper", password="keeper-password", org="home", bucket="first"))
assert not setup.get_setup().allowed

operator = InfluxDBClient(url=URL, token=result.auth.token, org="home")
assert operator.users_api().me().name == "keeper"
buckets = operator.buckets_api()
bucket = buckets.create_bucket(bucket_name="new", retention_rules=BucketRetentionRules(every_seconds=86400))
assert status_of(lambda: buckets.create_bucket(bucket_name="new")) == 422
bucket.name, bucket.retention_rules = "readings", [BucketRetentionRules(every_seconds=0)]
buckets.update_bucket(bucket)
assert buckets.find_bucket_by_name("readings").id == bucket.id
assert {each.name for each in buckets.find_buckets_iter(limit=1)} == {"first", "readings"}
mapping = DBRPCreate(org_id=result.org.id, bucket_id=bucket.id, database="legacy", retention_policy="all")
assert DBRPsService(operator.api_client).post_dbrp(mapping).default

tokens = operator.authorizations_api()
resource = PermissionResource(type="buckets", id=bucket.id, org_id=result.org.id)
token = tokens.create_authorization(org_id=result.org.id, permissions=[Permission(action="write", resource=resource)])
assert token.id in [each.id for each in tokens.find_authorizations()]
agent = InfluxDBClient(url=URL, token=token.token, org="home")
writer = agent.write_api(write_options=SYNCHRONOUS)
writer.write("readings", record=[f"m v={n}u {1700000000 + n}" for n in range(3)], write_precision="s")
assert status_of(lambda: writer.write("first", record="m v=1")) == 403
assert status_of(lambda: writer.write("readings", record="m v=true 1700000000", write_precision="s")) == 422
selection = ("2023-11-14T22:13:20Z", "2023-11-14T22:13:21Z", '_measurement="m"')
assert status_of(lambda: agent.delete_api().delete(*selection, bucket="readings")) == 403
operator.delete_api().delete(*selection, bucket="readings")
tokens.delete_authorization(token)
assert status_of(lambda: writer.write("readings", record="m v=1u")) == 401

with InfluxDBClient(url=URL, username="keeper", password="keeper-password", org="home") as session:
    session.buckets_api().delete_bucket(session.buckets_api().find_bucket_by_name("first"))
assert buckets.find_bucket_by_name("first") is None
print("all good")
