//! Keys for SASL, on the client port and between servers.

use super::{Kind::*, Preset::*, Support::*, *};

const NAMES: Support = Accepted("names are never looked up in the DNS");
const RENEWAL: Support = Accepted("Grevy renews tickets itself");
const CLIENT: Support = Accepted("clients read it, not servers");

keys! {
    "java.security.auth.login.config" Bare, Path, Unset, Supported, "JAAS file with the accounts or the keytab, and its section for clients";
    "sasl.serverconfig" Property, Text, Value("Server"), Supported, "JAAS file with the accounts or the keytab, and its section for clients";
    "sessionRequireClientSASLAuth" Property, Flag, Value("false"), Supported, "Refuses clients without SASL; overrides `enforce.auth.*`";
    "allowSaslFailedClients" Property, Flag, Value("false"), Supported, "Lets clients go on after a failed login, unless SASL is required";
    "superUser" Property, Text, Unset, Supported, "Users who may do everything";
    "superUser.*" Property, Text, Unset, Supported, "Users who may do everything";
    "SASLAuthenticationProvider.superPassword" Property, Secret, Unset, Supported, "Password of the user `super`, instead of the one in the file";
    "letAnySaslUserDoX" Property, Text, Unset, Supported, "Name for all SASL users in access control lists";
    "java.security.krb5.conf" Bare, Path, Derived("`/etc/krb5.conf`"), Supported, "Configuration of Kerberos";
    "java.security.krb5.realm" Bare, Text, Unset, Supported, "Default realm and its KDCs (separated by colons), instead of those in that file";
    "java.security.krb5.kdc" Bare, Text, Unset, Supported, "Default realm and its KDCs (separated by colons), instead of those in that file";
    "requireKerberosConfig" Property, Flag, Value("false"), Supported, "Refuses to start without that file, if Kerberos is used";
    "security.auth_to_local" Property, Text, Value("DEFAULT"), Supported, "Rules from Kerberos principals to names";
    "kerberos.removeHostFromPrincipal" Property, Flag, Value("false"), Supported, "Removes the host or the realm from the names of Kerberos users";
    "kerberos.removeRealmFromPrincipal" Property, Flag, Value("false"), Supported, "Removes the host or the realm from the names of Kerberos users";
    "kerberos.canonicalizeHostNames" Property, Flag, Value("false"), NAMES, "Whether host names of server lines are canonicalised.";
    "kerberos.minReLoginTimeMs" Property, ms(INT_MIN), Value("60000"), RENEWAL, "How often a Kerberos ticket is renewed at most.";
    "kerberos.shutdownTimeoutMs" Property, ms(INT_MIN), Value("5000"), RENEWAL, "How long a stopping server waits for the renewal of its ticket.";
    "kinit" Property, Path, Value("/usr/bin/kinit"), RENEWAL, "The command that renews tickets.";
    "server.realm" Property, Text, Unset, CLIENT, "The server's Kerberos realm.";
    "server.principal" Property, Text, Unset, CLIENT, "The server's Kerberos principal.";
    "quorum.auth.enableSasl" Cfg, Flag, Value("false"), InEnsemble, "Allows SASL between servers";
    "quorum.auth.learnerRequireSasl" Cfg, Flag, Value("false"), InEnsemble, "Servers authenticate when they connect, and ask it of others";
    "quorum.auth.serverRequireSasl" Cfg, Flag, Value("false"), InEnsemble, "Servers authenticate when they connect, and ask it of others";
    "quorum.auth.kerberos.servicePrincipal" Cfg, Text, Value("zkquorum/localhost"), InEnsemble, "Kerberos principal of the other servers; `_HOST` stands for the host in their server line";
    "quorum.auth.learner.saslLoginContext" Cfg, Text, Value("QuorumLearner"), InEnsemble, "Sections of the JAAS file with this server's own password or keytab, and with the accounts of the others";
    "quorum.auth.server.saslLoginContext" Cfg, Text, Value("QuorumServer"), InEnsemble, "Sections of the JAAS file with this server's own password or keytab, and with the accounts of the others";
    "quorum.cnxn.threads.size" Cfg, count(INT_MIN), Value("20"), NO_STAGE, "Threads that authenticate servers.";
}
